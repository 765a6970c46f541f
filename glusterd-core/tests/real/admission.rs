//! Lets a further test begin while the processors have time left.
//!
//! Some tests compute, and others wait for minutes. Any fixed number of them either leaves the processors idle or makes tests
//! late. So `run-tests` starts many threads, and each test waits here before it builds its first sandbox.

use std::cell::OnceCell;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

/// The load is measured for so long, in which no other test begins.
const INTERVAL: Duration = Duration::from_millis(1500);
/// A further test begins if the processors were idle for this share of an interval.
const IDLE_PERCENT_MIN: u64 = 10;
/// So often in an interval the next test looks whether another one has ended.
const STEPS: u32 = 15;

static RUNNING: AtomicUsize = AtomicUsize::new(0);
/// Held by the test that is next.
static QUEUE: Mutex<()> = Mutex::new(());

/// Counts a test as running until its thread ends.
struct Admitted;

impl Drop for Admitted {
    fn drop(&mut self) {
        RUNNING.fetch_sub(1, Ordering::SeqCst);
    }
}

thread_local!(static ADMITTED: OnceCell<Admitted> = const { OnceCell::new() });

/// Returns when the calling test may go on. Threads that a test has started have no name, and do not wait.
pub fn await_admission() {
    if thread::current().name().is_some() {
        ADMITTED.with(|admitted| {
            admitted.get_or_init(admit);
        });
    }
}

fn admit() -> Admitted {
    let _next = QUEUE.lock().unwrap();
    // So many run whatever the load is.
    let least = thread::available_parallelism().map_or(1, usize::from) + 1;
    let mut before = Ticks::now();
    for step in 1.. {
        if RUNNING.load(Ordering::SeqCst) < least {
            break;
        }
        thread::sleep(INTERVAL / STEPS);
        if step % STEPS == 0 {
            let now = Ticks::now();
            if 100 * now.idle.saturating_sub(before.idle)
                >= IDLE_PERCENT_MIN * now.all.saturating_sub(before.all)
            {
                break;
            }
            before = now;
        }
    }
    RUNNING.fetch_add(1, Ordering::SeqCst);
    Admitted
}

/// Of all processors since the machine's start.
struct Ticks {
    idle: u64,
    all: u64,
}

impl Ticks {
    /// Source: proc_stat(5). The fourth of the first eight numbers is the idle time. The second is that of work with a low priority,
    /// as the lints beside these tests, which gives way.
    fn now() -> Ticks {
        let text = std::fs::read_to_string("/proc/stat").unwrap();
        let numbers = text.split_whitespace().skip(1).take(8).map(|word| word.parse().unwrap());
        let numbers: Vec<u64> = numbers.collect();
        Ticks { idle: numbers[3] + numbers[1], all: numbers.iter().sum() }
    }
}
