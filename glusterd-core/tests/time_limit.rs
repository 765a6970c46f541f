//! `scripts/tests-within` runs each test once or names it as left out, and hides no failure.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

/// Answers as a test program with 301 tests does, of which `kill::fails` fails. It notes the names that it is to run.
const PROGRAM: &str = r#"#!/bin/bash
if [ "$1" = --list ]; then
  printf '%s: test\n' a::t{1..300} kill::fails
  exit
fi
printf '%s\n' "${@:2}" >> ran
[[ "$* " = *' kill::fails '* ]] || exit 0
printf '%s\n' '---- kill::fails stdout ----' wrong 'failures:' 'test result: FAILED'
exit 101
"#;

/// The names of the tests that have run, and of those that were left out.
fn run_within(seconds: &str) -> [Vec<String>; 2] {
    let dir = tempfile::tempdir().unwrap();
    let program = dir.path().join("program");
    // A program cannot be started while a child of another thread has it open for writing, so another process writes it.
    let mut write = Command::new("sh");
    write.args(["-c", r#"printf %s "$0" > "$1""#, PROGRAM]).arg(&program).status().unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scripts/tests-within");
    let mut run = Command::new(script);
    run.arg(seconds).arg(dir.path()).arg("real").arg(dir.path()).arg(program);
    let done = run.output().unwrap();
    assert!(done.status.success(), "{done:?}");
    assert!(dir.path().join("real__batch_1.kill__fails.failed").exists(), "{done:?}");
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
    assert_eq!(run_within("1000000").map(|names| names.len()), [301, 0]);
}

#[test]
fn without_time_the_first_batch_runs_and_the_rest_is_named() {
    let first = run_within("-5");
    assert_eq!(first.each_ref().map(Vec::len), [101, 200]);
    assert_eq!(first, run_within("0"), "the same sources give the same choice");
}
