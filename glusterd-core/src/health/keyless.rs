//! Members that the built-in store knows by no key yet, so that somebody else could pass for them.

use super::finding::{Finding, Severity, TAKE_BRICKS, finding};
use crate::model::NodeId;
use crate::store::View;
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeylessMember {
    pub node: NodeId,
    /// By a build whose nodes had no keys. One that has never joined is let in by its address: the pool was taken over, restored
    /// or copied into this store while it was away.
    pub has_joined: bool,
}

impl KeylessMember {
    /// `admitted`: whom the store lets in, with 0 for those without a key.
    pub fn all(admitted: &BTreeMap<NodeId, u64>, view: &View) -> Vec<KeylessMember> {
        let others = view.others().map(|peer| peer.id);
        let keyless = others.filter_map(|node| match admitted.get(&node) {
            Some(0) => Some(KeylessMember { node, has_joined: true }),
            None if !view.alive.contains(&node) => Some(KeylessMember { node, has_joined: false }),
            _ => None,
        });
        keyless.collect()
    }

    pub fn finding(self, name: &str) -> Finding {
        let (code, reason, remedy) = match self.has_joined {
            true => (
                "key-missing",
                format!(
                    "{name} has yet to come over from a build of glusterd whose nodes had no keys. Whoever has overheard that \
                     build's secret and takes the address of {name} can read and change the configuration"
                ),
                format!(
                    "Install this build of glusterd on {name} and start it. If it will not come: 'gluster peer detach {name} \
                     force', then 'glusterd coordinator renew-authority'"
                ),
            ),
            false => (
                "never-joined",
                format!(
                    "{name} has not been in this store yet, which knows it by its address alone. Whoever takes that address can \
                     read and change the configuration"
                ),
                format!(
                    "Start glusterd on {name}. If it runs, 'glusterd coordinator begin' shows whether it has begun a pool apart. If it will \
                     not come: take its bricks away ({TAKE_BRICKS}) and take it out, with 'gluster peer detach {name} force'"
                ),
            ),
        };
        finding(code, Severity::Warning, name, reason, remedy)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::sample;

    #[test]
    fn members_that_an_address_stands_for_are_named() {
        let mut view = sample::with_other(sample::view(vec![]));
        let check = |admitted: &[(NodeId, u64)], view: &View, code: Option<&str>| {
            let found = KeylessMember::all(&admitted.iter().copied().collect(), view);
            let found: Vec<Finding> = found.iter().map(|it| it.finding("other")).collect();
            assert!(found.iter().all(|it| it.remedy.contains("gluster peer detach other force")));
            assert_eq!(found.iter().map(|it| &*it.code).collect::<Vec<_>>(), Vec::from_iter(code));
        };
        check(&[(sample::ME, 0)], &view, Some("never-joined"));
        check(&[(sample::OTHER, 0)], &view, Some("key-missing"));
        check(&[(sample::OTHER, 7)], &view, None);
        view.alive.insert(sample::OTHER);
        check(&[], &view, None);
    }
}
