//! What the quota daemon of GlusterFS 11 is served in place of its file, which stays as stock's daemon writes it.
//!
//! That daemon makes the inodes of all volumes with room for the translators of its first subvolume alone, so a lookup in another volume writes
//! beyond them: it crashes, and writes fail. A translator that does nothing and lies over all volumes makes the room as the first subvolume,
//! and has their translators numbered inside it as the last one.
//! Facts: xlators/features/quota/src/quotad-helpers.c:30-37, libglusterfs/src/inode.c:144-157 and :1684, graph.c:437-453 (v11.1).

const TOP: &str = "volume quotad\n";
const SUBVOLUMES: &str = "subvolumes ";
/// No volume has a dot in its name.
const ALL_VOLUMES: &str = "quotad.inodes";

/// `None`: the volfile has one volume, or is not as it is generated.
pub fn with_room_for_all_volumes(volfile: &str) -> Option<String> {
    let (below, top) = volfile.rsplit_once(TOP)?;
    let (options, rest) = top.split_once(SUBVOLUMES)?;
    let (volumes, end) = rest.split_once('\n')?;
    volumes.contains(' ').then(|| {
        let over_all = format!("volume {ALL_VOLUMES}\n    type debug/sink\n    {SUBVOLUMES}{volumes}\nend-volume\n\n");
        format!("{below}{over_all}{TOP}{options}{SUBVOLUMES}{ALL_VOLUMES} {volumes} {ALL_VOLUMES}\n{end}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_volumes_get_a_translator_over_them() {
        let with = |volumes: &str| {
            format!(
                "volume quotad\n    type features/quotad\n    subvolumes {volumes}\nend-volume\n"
            )
        };
        assert_eq!(with_room_for_all_volumes(&with("a")), None);
        let sink = "volume quotad.inodes\n    type debug/sink\n    subvolumes a b\nend-volume\n\n";
        let want = sink.to_owned() + &with("quotad.inodes a b quotad.inodes");
        assert_eq!(with_room_for_all_volumes(&with("a b")), Some(want));
    }
}
