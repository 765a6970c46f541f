//! At `replace-brick`, stock's daemon on each node adds the names of its peers to `auth.allow`. So the nodes have different lists under
//! one version, and nobody has to decide between them: the daemon gives mounts on members the volume's login.
//!
//! Pure. Facts: `glusterd_add_peers_to_auth_list` in glusterd-utils.c (v10.3 and v11.1).

use super::reconcile::Sides;
use crate::model::Volume;
use crate::store::View;

const ALLOW: &str = "auth.allow";

/// The volume of the `files`, with the list that it has `there` if the two differ in members' names alone, and the pool has taken that
/// version over from another node.
pub(super) fn without_added_peers(
    files: &Volume,
    there: &Volume,
    view: &View,
    sides: Sides,
) -> Volume {
    let is_member =
        |name: &str| view.peers.values().flat_map(|it| &it.hostnames).any(|it| it == name);
    let others =
        |list: &str| Vec::from_iter(list.split(',').filter(|it| !is_member(it)).map(str::to_owned));
    let mut volume = files.clone();
    if sides.now.zip(sides.taken).is_some_and(|(now, taken)| now.is_level_with(&taken))
        && let Some((own, kept)) = files.options.value(ALLOW).zip(there.options.value(ALLOW))
        && others(own) == others(kept)
    {
        volume.options.set(ALLOW, kept);
    }
    volume
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::FileState;
    use crate::supervise::sample;

    #[test]
    fn only_names_of_members_under_one_version_do_not_count() {
        let view = sample::with_other(sample::view(vec![]));
        let check = |own: &str, version, is_alike: bool| {
            let [mut files, mut there] = [(); 2].map(|()| sample::volume("v", &["/a"]));
            files.options.set(ALLOW, own);
            there.options.set(ALLOW, "10.*");
            let state = |version| Some(FileState { id: files.id.0, version, digest: 0 });
            let sides = Sides { now: state(version), taken: state(3), ..Sides::default() };
            assert_eq!(
                without_added_peers(&files, &there, &view, sides) == there,
                is_alike,
                "{own}"
            );
        };
        check("10.*,other", 3, true);
        check("10.*,other", 4, false);
        check("10.*,other,client", 3, false);
    }
}
