use super::*;
use crate::model::Volume;
use crate::supervise::sample::{view, volume};

fn seen(freshness: Freshness, volume: &Arc<Volume>) -> Arc<View> {
    let mut seen = view(vec![]);
    seen.freshness = freshness;
    Arc::make_mut(&mut seen.volumes).insert(volume.name.clone(), volume.clone());
    Arc::new(seen)
}

/// The change and the loss of the service came as one view; the next one is current again.
#[test]
fn a_change_seen_first_when_stale_reaches_the_disk() {
    let folder = tempfile::tempdir().unwrap();
    let mirror = Mirror::new(folder.path(), None);
    let old = Arc::new(volume("v", &["/b"]));
    let new = Arc::new(Volume { version: 7, ..(*old).clone() });
    let mut written = None;
    for view in [
        seen(Freshness::Current, &old),
        seen(Freshness::Stale, &new),
        seen(Freshness::Current, &new),
    ] {
        let report = mirror.apply(written.as_deref(), &view, |_| Observed::default());
        written = on_disk(written, &view, Some(report));
    }
    let info = std::fs::read_to_string(folder.path().join("vols/v/info")).unwrap();
    assert!(info.lines().any(|line| line == "version=7"), "{info}");
}

/// A command may commit a volume as it was. And a node that was killed after it had removed a deleted volume's files is
/// asked once more when it is back.
#[test]
fn only_volumes_that_have_changed_are_waited_for() {
    let v = Arc::new(volume("v", &["/b"]));
    let at = |revision| View { revision, ..(*seen(Freshness::Current, &v)).clone() };
    let (names, gone) = ([v.name.clone()], [volume("w", &["/c"]).name]);
    let mut progress = NodeProgress::default();
    progress.begin(&at(5), &names.clone().into());
    assert!(progress.reached(5, &gone) && !progress.reached(6, &[]));
    assert!(!progress.reached(5, &names), "its processes are yet to start");
    progress.begin(&at(6), &names.clone().into());
    progress.finish(&v.name, 5, None);
    assert!(progress.reached(5, &names) && !progress.reached(6, &names));
    progress.finish(&v.name, 6, Some("no brick".to_owned()));
    assert!(progress.failure(6, &v.name).is_some() && progress.failure(7, &v.name).is_none());
    progress.begin(&at(7), &BTreeSet::new());
    assert!(progress.reached(7, &names), "the last revision has left it as it was");
}

/// As on a full disk. Clients would look for files on the bricks that they know.
#[test]
fn a_volfile_that_cannot_be_written_is_announced_and_served() {
    let folder = tempfile::tempdir().unwrap();
    let mirror = Mirror::new(folder.path(), None);
    let vols = folder.path().join("vols");
    let apply = |bricks: &[&str]| {
        let view = seen(Freshness::Current, &Arc::new(volume("v", bricks)));
        let report = mirror.apply(None, &view, |_| Observed::default());
        let target = crate::volgen::lookup(&view.volumes, "v", true).unwrap();
        (report.changed_volfiles(), mirror.unwritten(&view, &target))
    };
    assert_eq!(apply(&["/b"]), (true, None));
    std::fs::rename(&vols, folder.path().join("aside")).unwrap();
    std::fs::write(&vols, "").unwrap();
    let (is_announced, text) = apply(&["/b", "/new"]);
    assert!(is_announced && text.unwrap().contains("/new"));
    std::fs::remove_file(&vols).unwrap();
    std::fs::rename(folder.path().join("aside"), &vols).unwrap();
    assert_eq!(apply(&["/b"]), (true, None), "it was taken back before it was written");
    assert_eq!(apply(&["/b", "/new"]), (true, None));
}

/// The next daemon would hand it out for the version in `info`.
#[test]
fn a_former_volfile_of_clients_does_not_stay_beside_a_later_info() {
    let folder = tempfile::tempdir().unwrap();
    let mirror = Mirror::new(folder.path(), None);
    let path = |name: &str| folder.path().join("vols/v").join(name);
    let apply = |bricks: &[&str]| {
        let view = seen(Freshness::Current, &Arc::new(volume("v", bricks)));
        mirror.apply(None, &view, |_| Observed::default()).damage.len()
    };
    let files = ["v.tcp-fuse.vol", "trusted-v.tcp-fuse.vol", "v.gfproxyd.vol"];
    assert_eq!(apply(&["/b"]), 0);
    let in_the_way = files.map(|file| path(&format!("{file}.tmp")));
    in_the_way.iter().for_each(|it| std::fs::create_dir(it).unwrap());
    assert_eq!(apply(&["/b", "/new"]), 3);
    assert_eq!(files.map(|file| path(file).exists()), [false; 3]);
    in_the_way.iter().for_each(|it| std::fs::remove_dir(it).unwrap());
    assert_eq!(apply(&["/b", "/new"]), 0);
    assert_eq!(files.map(|file| path(file).exists()), [true; 3]);
}

/// A file that stood in the way has gone; nothing of the volume has changed since.
#[test]
fn what_could_not_be_written_is_tried_again() {
    let folder = tempfile::tempdir().unwrap();
    let mirror = Mirror::new(folder.path(), None);
    std::fs::create_dir_all(folder.path().join("vols")).unwrap();
    let (path, here) = (folder.path().join("vols/v"), Arc::new(volume("v", &["/b"])));
    std::fs::write(&path, "").unwrap();
    let mut written = None;
    let mut apply = || {
        let view = seen(Freshness::Current, &here);
        let report = mirror.apply(written.as_deref(), &view, |_| Observed::default());
        written = on_disk(written.take(), &view, Some(report));
    };
    apply();
    assert!(path.is_file());
    std::fs::remove_file(&path).unwrap();
    apply();
    assert!(path.join("info").exists());
}
