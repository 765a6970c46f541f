//! Quota, bitrot detection, counters, healing and diagnostics by the HTTP API, compared with what a mount and the
//! `gluster` command see.

use super::field::SETTLE;
use super::operators::{TOKEN, ask, call, with_tokens};
use super::sandbox::Sandbox;
use serde_json::{Value, json};

/// A started volume `v` of two copies, mounted.
fn mounted() -> Sandbox {
    let machine = with_tokens();
    machine.must("volume create v replica 2 node1:/srv/b/a node1:/srv/b/b force");
    machine.must("volume start v");
    run(&machine, "mount -t glusterfs node1:/v /mnt/m");
    machine
}

fn run(machine: &Sandbox, script: &str) -> String {
    let done = machine.sh(script);
    assert_eq!(done.exit, 0, "{script}: {done:?}");
    done.out
}

fn get(machine: &Sandbox, path: &str) -> Value {
    call(machine, "GET", &format!("volumes/v/{path}"), &Value::Null)
}

fn post(machine: &Sandbox, path: &str, body: Value) -> Value {
    call(machine, "POST", &format!("volumes/v/{path}"), &body)
}

fn refused(machine: &Sandbox, path: &str, body: Value, words: &str) {
    let (status, text) =
        ask(machine, TOKEN, &["POST", &format!("/api/v1/volumes/v/{path}"), &body.to_string()]);
    assert!(status == 409 && text.contains(words), "{status} {text}");
}

/// Waits until the answer has `want` at the JSON pointer.
fn shows(machine: &Sandbox, path: &str, pointer: &str, want: Value) {
    machine.until(&format!("{path}: {want}"), SETTLE, |machine| {
        let (_, text) = ask(machine, TOKEN, &["GET", &format!("/api/v1/volumes/v/{path}")]);
        println!("{text}");
        serde_json::from_str::<Value>(&text).unwrap().pointer(pointer) == Some(&want)
    });
}

#[test]
fn quota_limits_are_set_listed_and_removed() {
    let machine = mounted();
    refused(&machine, "quota/limits", json!({"path": "/", "hard": 1}), "Quota is disabled");
    post(&machine, "quota", json!({"action": "enable"}));
    run(&machine, "mkdir -p '/mnt/m/d/e f' /mnt/m/gone");
    refused(&machine, "quota/limits", json!({"path": "/../b", "hard": 1}), "'..'");
    post(&machine, "quota/limits", json!({"path": "/gone", "hard": 1}));
    post(&machine, "quota/limits", json!({"path": "/d/e f", "hard": 1 << 20}));
    post(
        &machine,
        "quota/limits",
        json!({"path": "/d", "objects": true, "hard": 10, "soft_percent": 50}),
    );
    machine.must("volume quota v limit-usage /d 1GB");
    machine.must("volume quota v remove /d");
    let history = run(&machine, "curl -s localhost:24010/api/v1/history");
    assert!(history.contains("limit-usage ...") && !history.contains("/d"), "{history}");
    assert!(machine.must("volume quota v list-objects /d").contains("50%(5)"));
    run(&machine, "rmdir /mnt/m/gone && head -c 8192 /dev/urandom > '/mnt/m/d/e f/file'");
    let bytes = json!({"path": "/d/e f", "objects": false, "hard": 1 << 20, "soft_percent": null, "used": 8192});
    let objects = json!({"path": "/d", "objects": true, "hard": 10, "soft_percent": 50, "used": 3});
    shows(&machine, "quota/limits", "", json!([bytes, objects]));
    post(&machine, "quota/limits", json!({"path": "/d", "objects": true, "hard": null}));
    assert_eq!(get(&machine, "quota/limits"), json!([bytes]));
    assert_eq!(machine.sh("ls /run/gluster | grep quota_usage").out, "");
    assert_eq!(
        post(&machine, "quota", json!({"action": "disable"}))["options"]["features.quota"],
        "off"
    );
}

#[test]
fn a_scrub_names_the_corrupted_file() {
    let machine = mounted();
    post(&machine, "bitrot", json!({"action": "enable"}));
    let settings =
        json!({"signing_seconds": 1, "scrub_throttle": "aggressive", "scrub_frequency": "daily"});
    call(&machine, "PATCH", "volumes/v/bitrot", &settings);
    assert!(machine.must("volume info v").contains("features.scrub-freq: daily"));
    // Bricks of 10.3 sometimes tell the signer of no file, so the test files one in the quarantine as a scrub would.
    let id = run(
        &machine,
        "echo text > /mnt/m/file; getfattr --only-values -n glusterfs.gfid.string /mnt/m/file",
    );
    let id = id.trim_end_matches('\0');
    run(&machine, &format!("touch /srv/b/a/.glusterfs/quarantine/{id}"));
    machine.until("a scrub, and the corrupted file", SETTLE, |machine| {
        // It is refused while a scrub runs, and until the scrubber has found its bricks.
        ask(machine, TOKEN, &["POST", "/api/v1/volumes/v/bitrot", r#"{"action": "scrub"}"#]);
        machine.sh("sleep 2");
        let (_, text) = ask(machine, TOKEN, &["GET", "/api/v1/volumes/v/bitrot"]);
        println!("{text}");
        text.contains(r#""last_scrub":"2"#) && text.contains(&format!(r#""corrupted":["{id}"#))
    });
    post(&machine, "bitrot", json!({"action": "pause"}));
    refused(&machine, "bitrot", json!({"action": "pause"}), "Scrub is already paused");
}

#[test]
fn bricks_tell_what_they_count_and_hold() {
    let machine = mounted();
    post(&machine, "profile", json!({"action": "start"}));
    machine.until("a counted operation", SETTLE, |machine| {
        run(machine, "mkdir /mnt/m/d && rmdir /mnt/m/d");
        let profile = get(machine, "profile");
        let mut operations = profile[1]["operations"].as_array().unwrap().iter();
        operations.any(|one| one["name"] == "RMDIR" && one["mean_ns"].as_f64() > Some(0.0))
    });
    run(&machine, "echo text > /mnt/m/file");
    shows(&machine, "profile", "/0/bytes_written", json!(5));
    shows(
        &machine,
        "top?by=write",
        "/1",
        json!({"brick": "node1:/srv/b/b", "path": "/file", "calls": 1}),
    );
    post(&machine, "profile", json!({"action": "clear"}));
    assert_eq!(get(&machine, "profile")[0]["bytes_written"], 0);
    post(&machine, "profile", json!({"action": "clear-top"}));
    assert_eq!(get(&machine, "top?by=write"), json!([]));

    let clients = get(&machine, "clients");
    assert_eq!(
        clients.as_array().unwrap().iter().filter(|one| one["kind"] == "fuse").count(),
        2,
        "{clients}"
    );
    assert!(get(&machine, "internals?table=callpool")[1]["values"]["callpool.count"].is_string());
    post(&machine, "rotate-logs", Value::Null);
    run(&machine, "ls /var/log/glusterfs/bricks/srv-b-a.log.*");
    post(&machine, "statedump", Value::Null);
    machine.until("a dump", SETTLE, |machine| {
        machine.sh("ls /run/gluster/srv-b-b.*.dump.*").exit == 0
    });
    let cleared =
        post(&machine, "clear-locks", json!({"path": "/file", "state": "all", "kind": "posix"}));
    assert!(cleared.to_string().contains("No locks cleared"), "{cleared}");
    assert_eq!(
        post(&machine, "barrier", json!({"enabled": true}))["options"]["features.barrier"],
        "enable"
    );
    post(&machine, "barrier", json!({"enabled": false}));

    for path in ["top", "quota/limits", "bitrot", "heal/files", "internals"] {
        assert_eq!(
            ask(&machine, "", &["GET", &format!("/api/v1/volumes/v/{path}")]).0,
            401,
            "{path}"
        );
    }
}

#[test]
fn one_copy_of_a_file_in_split_brain_is_kept() {
    let machine = mounted();
    machine.must("volume set v cluster.self-heal-daemon off");
    run(&machine, "echo zero > /mnt/m/file; umount /mnt/m");
    for (dead, text) in [("b", "first"), ("a", "the second")] {
        machine.sh(&format!("kill -9 $(pgrep -f 'glusterfs[d].*brick-name /srv/b/{dead}')"));
        run(
            &machine,
            &format!(
                "mount -t glusterfs node1:/v /mnt/m && echo {text} > /mnt/m/file && umount /mnt/m"
            ),
        );
        machine.must("volume start v force");
    }
    shows(&machine, "heal/files?split_brain=true", "/1/files", json!(["/file"]));
    // A brick that has just started may know the file by its id alone.
    let listed = get(&machine, "heal/files")[0]["files"][0].clone();
    refused(
        &machine,
        "split-brain",
        json!({"file": "/none", "keep": "bigger-file"}),
        "No such file",
    );
    post(
        &machine,
        "split-brain",
        json!({"file": listed, "keep": "source-brick", "brick": "node1:/srv/b/a"}),
    );
    assert_eq!(machine.read("/srv/b/b/file"), "first\n");
}

#[test]
fn snapshots_are_configured_and_show_their_bricks() {
    let machine = with_tokens();
    super::snapshots::make_bricks(&machine);
    machine.must("volume create v node1:/srv/b1/brick");
    machine.must("volume start v");
    // Stock's CLI would send none of these.
    for (method, path, body) in [
        ("PATCH", "snapshot-settings", json!({"volume": "v", "auto_delete": true})),
        ("POST", "snapshots", json!({"name": "s.tmp", "volume": "v"})),
        ("POST", "snapshots", json!({"name": "s".repeat(255), "volume": "v"})),
        ("POST", "volumes", json!({"name": "w", "bricks": ["localhost:/srv/b/w"]})),
        ("POST", "volumes", json!({"name": "w", "bricks": ["node1:/srv/b/w"], "arbiter": 1})),
        ("POST", "volumes/v/remove-brick", json!({"bricks": [], "action": "start"})),
    ] {
        let words = [method, &format!("/api/v1/{path}"), &body.to_string()];
        let (status, answer) = ask(&machine, TOKEN, &words);
        assert_eq!(status, 409, "{words:?}: {answer}");
    }
    let switches = json!({"auto_delete": false, "activate_on_create": true});
    call(&machine, "PATCH", "snapshot-settings", &switches);
    let shown =
        call(&machine, "PATCH", "snapshot-settings", &json!({"volume": "v", "hard_limit": 7}));
    assert_eq!((&shown["hard_limit"], &shown["volume_limits"]), (&json!(256), &json!({"v": 7})));
    assert!(machine.must("snapshot config").contains("activate-on-create : enable"));
    call(&machine, "POST", "snapshots", &json!({"name": "s", "volume": "v"}));
    machine.until("its brick runs", SETTLE, |machine| {
        call(machine, "GET", "snapshots/s/status", &Value::Null)[0]["online"] == true
    });
}
