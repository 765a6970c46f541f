//! Whether a process of GlusterFS has crashed, or was told to end or killed.
//!
//! The processes are no children of the daemon, so only their logs tell. Facts: libglusterfs/src/common-utils.c:943 (v10.3), :671 (v11.1).

use crate::host::Host;
use std::time::Duration;

/// In the first line that each process logs.
pub(super) const STARTS: &str = "I [MSGID: 100030]";
/// GlusterFS writes this to its log when it crashes, and not when it is told to end or is killed.
const CRASH_LINE: &str = "\nsignal received: ";
/// Of the log's end: the report has a line for each frame of the stack.
const REPORT_BYTES_MAX: u64 = 16 << 10;
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Of the last process that has written to `log`. `false` also if the log cannot be read. At a level above INFO the log does not
/// say where a process begins, so the report of an earlier one counts while it is among the last lines.
pub(super) async fn has_crashed(host: &dyn Host, log: &str) -> bool {
    let read_end = async {
        let (length, _) = host.read_part(log, 0, 0).await?;
        host.read_part(log, length.saturating_sub(REPORT_BYTES_MAX), REPORT_BYTES_MAX).await
    };
    let Ok(Ok((_, end))) = tokio::time::timeout(READ_TIMEOUT, read_end).await else { return false };
    String::from_utf8_lossy(&end)
        .rsplit(STARTS)
        .next()
        .is_some_and(|last| last.contains(CRASH_LINE))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::fake::FakeHost;

    #[tokio::test]
    async fn only_a_report_of_the_last_process_counts() {
        let (host, work) = (FakeHost::new(1), "x\n".repeat(20_000));
        assert!(!has_crashed(&host, "/log").await, "there is no log");
        let report = "pending frames:\nsignal received: 11\ntime of crash:\n";
        for (what, log, want) in [
            ("a crash", format!("{STARTS}\n{report}"), true),
            ("one after long work", format!("{STARTS}\n{work}{report}"), true),
            ("a kill", format!("{STARTS}\n{work}"), false),
            ("a kill after a crash", format!("{STARTS}\n{report}{STARTS}\n"), false),
        ] {
            host.write("/log", log.as_bytes()).await.unwrap();
            assert_eq!(has_crashed(&host, "/log").await, want, "{what}");
        }
    }
}
