use super::*;
use crate::host::fake::FakeHost;

const ID: &str = "1d0f3f6e-27b5-4c1b-9f62-4ff9f4e0d0aa";
const OTHER: &str = "2d0f3f6e-27b5-4c1b-9f62-4ff9f4e0d0aa";

async fn host(files: &[(&str, &str)]) -> FakeHost {
    let host = FakeHost::new(1);
    for (name, text) in files {
        host.write(&format!("{}/{name}", host.dirs().work), text.as_bytes()).await.unwrap();
    }
    host
}

async fn with(files: &[(&str, &str)]) -> (Identity, FakeHost) {
    let host = host(files).await;
    (load_or_create(&host).await.unwrap(), host)
}

#[tokio::test]
async fn a_new_node_writes_down_who_it_is_when_it_is_asked() {
    let (identity, host) = with(&[]).await;
    assert!(identity.is_new);
    assert_eq!(read(&host, &info_path(&host)).await.unwrap(), None);
    assert_ne!(load_or_create(&host).await.unwrap().node, identity.node);
    IdentityFiles::new(identity).write(&host, place(&identity)).await.unwrap();
    let text = read(&host, &info_path(&host)).await.unwrap().unwrap();
    assert_eq!(text, format!("UUID={}\noperating-version=100000\n", identity.node));
    let again = load_or_create(&host).await.unwrap();
    assert_eq!((again.node, again.pool, again.is_new), (identity.node, identity.pool, false));
}

#[tokio::test]
async fn a_file_is_believed() {
    let (identity, _) = with(&[("glusterd.info", &format!("UUID={ID}\n"))]).await;
    assert_eq!((identity.node.to_string().as_str(), identity.op_version), (ID, None));
    let text = format!("UUID={ID}\noperating-version=60000\n");
    assert_eq!(with(&[("glusterd.info", &text)]).await.0.op_version, Some(60000));
}

/// The files of a node, what they make of it: its uuid, or that it is new.
#[tokio::test]
async fn what_is_lost_is_found_elsewhere() {
    let noted = format!("pool={OTHER}\nnode={ID}\n");
    let noted = ("coordination/pool.info", noted.as_str());
    let volume = ("vols/v/info", "volume-id=x\n");
    let check = async |files: &[(&str, &str)], known: bool| {
        let (identity, _) = with(files).await;
        assert_eq!(identity.node.to_string() == ID, known, "{files:?}");
    };
    for damage in ["", "UUID=x\n", "\0\0\0\0"] {
        check(&[("glusterd.info", damage), noted], true).await;
        check(&[("glusterd.info", damage)], false).await;
    }
    check(&[noted, volume], true).await;
    check(&[noted, ("peers/x", "")], true).await;
    // Removed by hand, and nothing is lost: the usual way to another uuid.
    check(&[noted], false).await;
    assert!(with(&[noted]).await.0.is_new);
    assert!(!with(&[volume]).await.0.is_new);
}

#[tokio::test]
async fn a_recovered_file_says_no_op_version_until_it_is_edited() {
    let noted = format!("pool={OTHER}\nnode={ID}\n");
    let (first, host) = with(&[("glusterd.info", ""), ("coordination/pool.info", &noted)]).await;
    assert_eq!([first.op_version, load_or_create(&host).await.unwrap().op_version], [None; 2]);
    let text = read(&host, &info_path(&host)).await.unwrap().unwrap();
    let edited = text.replace("operating-version=100000", "operating-version=90000");
    host.write(&info_path(&host), edited.as_bytes()).await.unwrap();
    assert_eq!(load_or_create(&host).await.unwrap().op_version, Some(90000));
}

#[tokio::test]
async fn a_damaged_note_does_not_keep_a_node_from_starting() {
    let info = format!("UUID={ID}\n");
    for damage in ["", "pool=x\n"] {
        let files = [("glusterd.info", info.as_str()), ("coordination/pool.info", damage)];
        assert_eq!(with(&files).await.0.node.to_string(), ID);
    }
}

/// A copy that was given another uuid by hand shares no pool with the original.
#[tokio::test]
async fn a_copied_pool_is_left_behind() {
    let noted = format!("pool={OTHER}\nnode={ID}\n");
    let info = format!("UUID={OTHER}\n");
    let files = [("glusterd.info", info.as_str()), ("coordination/pool.info", noted.as_str())];
    let (identity, _) = with(&files).await;
    assert!(identity.is_new);
    assert_ne!(identity.pool.0.to_string(), OTHER);
}
