//! The texts of all records, as daemons of other versions write and read them.

use super::records::{Record, decode, decode_volume, encode, encode_volume};
use super::{Generation, GenerationId, MemberRecord, Pool};
use crate::model::*;
use crate::supervise::sample;
use std::sync::Arc;
use uuid::Uuid;

fn volume() -> Volume {
    let mount = BrickMount {
        driver: "btrfs".into(),
        device: "UUID=1".into(),
        fs_name: "btrfs".into(),
        options: "rw,subvol=/a_0".into(),
        origin: String::new(),
    };
    let brick = Brick {
        mount: Some(mount),
        id: "v-client-0".into(),
        mount_dir: "/b".into(),
        fsid: u64::MAX,
        decommissioned: true,
        snap_status: -1,
        resets: 2,
        ..Brick::new(sample::ME, "h", "/run/gluster/snaps/a/brick1/b")
    };
    let id = Uuid::from_u128(5);
    let layout =
        Layout { kind: Kind::Replicate, replica: 2, thin_arbiter: 1, ..Layout::DISTRIBUTE };
    let mut options = OptionList::default();
    options.set("features.quota", "on");
    options.set("user.\"x\"", "é");
    let mut session = sample::session("geo@node3::sv");
    session.set("sync-method", Some("tarssh"));
    let limits = [LimitKind::Usage, LimitKind::Objects].map(|kind| QuotaLimit { gfid: id, kind });
    Volume {
        status: Status::Stopped,
        transport: Transport::TcpRdma,
        thin_arbiter: Some(ThinArbiter { host: "t".into(), path: "/t".into() }),
        options,
        credentials: Credentials { username: "u".into(), password: "p".into() },
        quota: QuotaList { version: 3, limits: limits.to_vec() },
        restored_from_snap: id,
        restored_from_name: None,
        snapshot: Some(SnapshotOf {
            snapshot: SnapshotName::parse("s.1").unwrap(),
            parent: sample::name("p"),
        }),
        start_epoch: 9,
        forced_at: Vec::new(),
        former_expressions: Vec::new(),
        folder_lookup: None,
        task: Some(Task {
            id,
            kind: TaskKind::FixLayout,
            command: 4,
            commit_hash: 77,
            status: DefragStatus::ResetByReplace,
            bricks: vec!["h:/b".into()],
            over: true,
        }),
        sessions: vec![session],
        ..Volume::new(
            sample::name("v"),
            VolumeId(id),
            layout,
            vec![brick, sample::brick(sample::ME, "/c")],
        )
    }
}

#[test]
fn other_daemons_read_the_same_texts() {
    fn text<T: Record + PartialEq + std::fmt::Debug>(value: &T) -> String {
        let bytes = encode(value);
        assert_eq!(decode::<T>(&bytes).unwrap(), *value);
        String::from_utf8(bytes).unwrap()
    }
    let (id, node, full) = (Uuid::from_u128(6), sample::ME, volume());
    let plain = Volume::new(sample::name("w"), VolumeId(id), Layout::DISTRIBUTE, Vec::new());
    let volumes = [(&full, 3), (&plain, 0)].map(|(volume, swept)| {
        let bytes = encode_volume(volume, swept);
        assert_eq!(decode_volume(&bytes).unwrap(), (volume.clone(), swept));
        String::from_utf8(bytes).unwrap()
    });
    let peer = |state| Peer { id: node, hostnames: vec!["h".into(), "i".into()], state };
    let counts = Counts { files: 1, bytes: 2, scanned: 3, failures: 4, skipped: 5, seconds: 6.0 };
    let mut global = Global::default();
    global.options.set("cluster.brick-multiplex", "on");
    let mut swept = global.clone();
    swept.sweep(SweepChange::Set(vec![("a".into(), "b".into())]));
    let is = GenerationId { number: 2, id };
    let snapshot = |description| VolumeSnapshot {
        name: SnapshotName::parse("s.1").unwrap(),
        id,
        description,
        created_ms: 1_700_000_000_123,
        tells_parent_id: false,
        volume: Arc::new(full.clone()),
    };
    let unowned = |maker, left_by| UnownedBricks {
        maker,
        left_by,
        ..UnownedBricks::new(id, full.bricks.clone())
    };
    let others = [
        text(&peer(PeerState::Befriended)),
        text(&peer(PeerState::Detaching)),
        text(&Progress { task: id, node, status: DefragStatus::Complete, counts }),
        text(&global),
        text(&swept),
        text(&FileState { id, version: 7, digest: u64::MAX }),
        text(&MemberRecord { pool: Pool(id) }),
        text(&Generation { is, parent: id, ..Generation::default() }),
        text(&Generation {
            is,
            parent: id,
            moved_to: Some("etcd://h".into()),
            ..Generation::default()
        }),
        text(&snapshot(None)),
        text(&snapshot(Some("before\nthe upgrade".into()))),
        text(&unowned(Some(node), None)),
        text(&unowned(None, Some(sample::name("v")))),
    ];
    let all = [&volumes[..], &others[..]].concat().join("\n") + "\n";
    assert_eq!(all, include_str!("../../tests/fixtures/stored-records.jsonl"));
}

#[test]
fn odd_values_are_errors() {
    let record = String::from_utf8(encode_volume(&volume(), 0)).unwrap();
    for (legal, odd) in [
        (r#""name":"v""#, r#""name":"a/b""#),
        (r#""kind":2"#, r#""kind":1"#),
        ("Created", "Lost"),
        ("geo@node3::sv", "node3"),
        ("fix-layout", "FixLayout"),
        (r#"["u0"#, r#"["v0"#),
    ] {
        assert!(record.contains(legal) && decode_volume(record.as_bytes()).is_ok());
        assert!(decode_volume(record.replacen(legal, odd, 1).as_bytes()).is_err(), "{odd}");
    }
    let volume = Arc::new(Volume { snapshot: None, ..volume() });
    let (name, id) = (SnapshotName::parse("s").unwrap(), Uuid::nil());
    let of_no_snapshot = VolumeSnapshot {
        name,
        id,
        description: None,
        created_ms: 0,
        tells_parent_id: false,
        volume,
    };
    assert!(decode::<VolumeSnapshot>(&encode(&of_no_snapshot)).is_err());
}
