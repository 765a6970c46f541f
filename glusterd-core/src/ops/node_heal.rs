//! Runs `glfsheal`, which lists the files that wait to be healed and resolves split-brain.
//!
//! The `gluster` command runs that program by itself; the daemon runs it for callers of the API.

use super::node::LocalNode;
use super::request::RunHealTool;
use crate::host::{Command, Exit, library_folder, reason};
use crate::model::{Refusal, errno};
use std::time::Duration;

/// The program looks at every file that waits.
const HEAL_TOOL_TIMEOUT: Duration = Duration::from_secs(100);
const OUTPUT_BYTES_MAX: u64 = 16 << 20;

impl LocalNode {
    /// Returns what the program has printed.
    pub(super) async fn run_heal_tool(&self, asked: &RunHealTool) -> Result<String, Refusal> {
        let program = Command::new(format!("{}/glfsheal", library_folder()));
        let command = program.args([&asked.volume]).args(&asked.arguments);
        // Who hangs up has his next turn at once, and could leave any number of them behind.
        let command = Command { ends_with_caller: true, ..command };
        let ended = self.host.output(&command, HEAL_TOOL_TIMEOUT, OUTPUT_BYTES_MAX).await;
        let (exit, output) =
            ended.map_err(|error| Refusal::staged(format!("glfsheal: {}", reason(&error))))?;
        let is_cut = output.len() as u64 >= OUTPUT_BYTES_MAX;
        let output = String::from_utf8_lossy(&output).into_owned();
        match exit {
            _ if is_cut => Err(Refusal::staged(format!(
                "Too many files wait to be healed for one answer. 'gluster volume heal {} info' lists them",
                asked.volume
            ))),
            exit if exit.is_success() => Ok(output),
            Exit::TimedOut => {
                let text = format!("glfsheal has not ended within {HEAL_TOOL_TIMEOUT:?}");
                Err(Refusal::staged(text).with_errno(errno::OUTCOME_UNKNOWN))
            }
            _ => Err(Refusal::staged(output.trim())),
        }
    }
}
