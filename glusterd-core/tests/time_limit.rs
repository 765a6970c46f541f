//! `scripts/tests-within` runs each test once or names it as left out, and hides no failure.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

/// Answers as a test program with 301 tests does, of which `kill::fails` fails. It notes the names that it has run, and crashes
/// after `CRASH_AFTER` of them.
const PROGRAM: &str = r#"#!/bin/bash
if [ "$1" = --list ]; then
  printf '%s: test\n' a::t{1..300} kill::fails
  exit
fi
for name in "${@:2:CRASH_AFTER}"; do
  echo "$name" >> ran
  echo "test $name ... ok"
done
(($# - 1 <= CRASH_AFTER)) || exit 139
[[ "$* " = *' kill::fails '* ]] || exit 0
printf '%s\n' '---- kill::fails stdout ----' wrong 'failures:' 'test result: FAILED'
exit 101
"#;

const FAILED: &str = "real__batch_1.kill__fails.failed";

/// The names of the tests that have run, and of those that were left out. `report`: the file that has to tell of the failure.
fn run_within(seconds: &str, crash_after: &str, report: &str) -> [Vec<String>; 2] {
    let dir = tempfile::tempdir().unwrap();
    let program = dir.path().join("program");
    // A program cannot be started while a child of another thread has it open for writing, so another process writes it.
    let mut write = Command::new("sh");
    write.args(["-c", r#"printf %s "$0" > "$1""#, PROGRAM]).arg(&program).status().unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scripts/tests-within");
    let mut run = Command::new(script);
    run.arg(seconds).arg(dir.path()).arg("real").arg(dir.path()).arg(program);
    let done = run.env("CRASH_AFTER", crash_after).output().unwrap();
    assert!(done.status.success(), "{done:?}");
    assert!(dir.path().join(report).exists(), "{done:?}");
    let names = ["ran", "left-out"].map(|file| {
        let text = fs::read_to_string(dir.path().join(file)).unwrap_or_default();
        Vec::from_iter(text.lines().map(str::to_owned))
    });
    let mut all = names.concat();
    all.sort();
    all.dedup();
    assert_eq!((all.len(), names[0].len() + names[1].len()), (301, 301));
    names
}

#[test]
fn with_time_enough_all_tests_run() {
    assert_eq!(run_within("1000000", "999", FAILED).map(|names| names.len()), [301, 0]);
}

#[test]
fn without_time_the_first_batch_runs_and_the_rest_is_named() {
    let first = run_within("-5", "999", FAILED);
    assert_eq!(first.each_ref().map(Vec::len), [101, 200]);
    assert_eq!(first, run_within("0", "999", FAILED), "the same sources give the same choice");
}

#[test]
fn tests_that_a_crash_has_kept_from_running_are_named() {
    assert_eq!(run_within("0", "7", "real__batch_1.failed").map(|names| names.len()), [7, 294]);
}
