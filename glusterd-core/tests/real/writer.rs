//! A client that writes and reads all the time, and remembers every error and the longest wait.

use std::time::Duration;

use super::sandbox::Sandbox;

/// Runs until `/run/io.stop` exists, and makes `/run/io.ended` then. Takes the pause after a round in milliseconds.
/// Each file has to hold what was written to it forty rounds before.
/// `/run/io.count` holds the number of rounds and the longest of them in microseconds.
const LOOP: &str = r#"
import os, sys, time

written, count, longest = {}, 0, 0
errors = open('/run/io.errors', 'w', buffering=1)

def check(path, text):
    with open(path) as file:
        found = file.read()
    if found != text:
        errors.write(f'round {count}: {path} holds {found!r} and lacks {text}')

while not os.path.exists('/run/io.stop'):
    count += 1
    path, text, begun = f'/mnt/m/f{count % 40}', f'round {count}\n', time.monotonic()
    try:
        if path in written:
            check(path, written[path])
        with open(path, 'w') as file:
            file.write(text)
        written[path] = text
        check(path, text)
    except OSError as error:
        written.pop(path, None)
        errors.write(f'round {count}: {error}\n')
    longest = max(longest, time.monotonic() - begun)
    with open('/run/io.new', 'w') as file:
        file.write(f'{count} {int(longest * 1000000)}')
    os.rename('/run/io.new', '/run/io.count')
    time.sleep(int(sys.argv[1]) / 1000)
open('/run/io.ended', 'w').close()
"#;

/// To be set before the mount if its translators change beside the writer. Otherwise GlusterFS's client can read a file as empty that it
/// has just written (docs/review.md).
pub const FOR_GRAPH_CHANGES: &str = "performance.flush-behind off";

pub struct Writer(());

impl Writer {
    /// Begins on the file system at `/mnt/m`, with up to ten rounds a second; returns once it writes.
    pub fn begin(client: &Sandbox) -> Writer {
        Writer::pausing(client, 100)
    }

    /// The same with up to fifty rounds a second, for tests that strike at random moments. On three
    /// copies this leaves other tests little processor time.
    pub fn begin_fast(client: &Sandbox) -> Writer {
        Writer::pausing(client, 20)
    }

    fn pausing(client: &Sandbox, pause_ms: u32) -> Writer {
        client.sh("rm -f /run/io.*");
        std::fs::write(client.path("/run/writer.py"), LOOP).unwrap();
        // The time limit of one command does not fit this one.
        client.spawn(&format!("exec setsid python3 /run/writer.py {pause_ms} &")).wait().unwrap();
        client.until("the first rounds", Duration::from_secs(30), |client| {
            client.path("/run/io.count").exists()
        });
        Writer(())
    }

    /// Rounds so far, and the longest of them.
    pub fn rounds(client: &Sandbox) -> (u64, Duration) {
        let text = client.read("/run/io.count");
        let mut numbers = text.split_whitespace().map(|word| word.parse().unwrap());
        (numbers.next().unwrap(), Duration::from_micros(numbers.next().unwrap()))
    }

    /// What went wrong so far.
    pub fn errors(client: &Sandbox) -> String {
        client.read("/run/io.errors")
    }

    /// Ends it after a further round, and waits until it has left the mount. Returns rounds and the longest; none may have failed.
    pub fn end(self, client: &Sandbox) -> (u64, Duration) {
        let (count, _) = Writer::rounds(client);
        client.until("writing goes on", Duration::from_secs(60), |client| {
            Writer::rounds(client).0 > count
        });
        client.sh("touch /run/io.stop");
        client.until("the last round", Duration::from_secs(60), |client| {
            client.path("/run/io.ended").exists()
        });
        let errors = Writer::errors(client);
        assert!(errors.is_empty(), "the client saw {errors}");
        Writer::rounds(client)
    }
}
