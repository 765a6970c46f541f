//! For whom a volfile is, as far as the volume's options and the asker's address tell.
//!
//! Pure. `specs` finds out who asks.

use crate::model::{Brick, Peer, Volume};
use crate::options::admits;
use crate::store::View;
use crate::volgen::{self, VolfileTarget};
use std::net::IpAddr;

/// Who asks for a volfile.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum VolfileReader {
    /// Root on this machine: bricks, daemons and mounts.
    Root,
    /// Another user of this machine.
    User,
    Remote(IpAddr),
}

pub(super) fn brick_of(target: &VolfileTarget) -> Option<(&Volume, &Brick)> {
    let VolfileTarget::Volume { volume, spec: volgen::Spec::Brick(at), .. } = target else {
        return None;
    };
    Some((volume, volume.bricks.get(*at)?))
}

/// The shared storage takes nobody without its login, and other daemons give that to no mount of this machine.
pub(super) fn is_served_elsewhere(target: &VolfileTarget) -> bool {
    use volgen::Spec::{Client, GfproxyClient};
    matches!(target, VolfileTarget::Volume { volume, spec: Client { .. } | GfproxyClient, .. }
        if !volume.is_shared_storage())
}

/// Host names of the other members that are up, for a client of these bricks. It may reach no other network than theirs, and stays
/// for good with the last server that it has heard of. So they are the names of the bricks; members without bricks are named
/// only if all bricks are on this node and go by its first name.
pub(super) fn other_servers<'a>(view: &'a View, bricks: &'a [Brick]) -> Vec<&'a String> {
    let own = view.peers.get(&view.me).and_then(|me| me.hostnames.first());
    let names_all = bricks.iter().all(|brick| brick.node == view.me && Some(&brick.host) == own);
    let name = |peer: &'a Peer| match names_all {
        true => peer.hostnames.first(),
        false => bricks.iter().find(|brick| brick.node == peer.id).map(|brick| &brick.host),
    };
    view.others().filter(|peer| view.alive.contains(&peer.id)).filter_map(name).collect()
}

/// Whether the bricks let a client in by its address alone, wherever host names lead.
fn is_open_to(volume: &Volume, client: IpAddr) -> bool {
    let [allow, reject] = ["auth.allow", "auth.reject"].map(|key| volume.options.client_list(key));
    admits(allow, reject, client.to_canonical(), &Default::default())
}

/// Whether the volfile is for root on this node alone. That of a proxy's clients has the volume's login, and the
/// proxy looks at no address: it is for those too whom the bricks would let in.
pub(super) fn is_internal(target: &VolfileTarget, reader: VolfileReader) -> bool {
    match target {
        VolfileTarget::Service(_) => true,
        VolfileTarget::Volume { volume, spec, .. } => match spec {
            volgen::Spec::Client { trusted, .. } => *trusted,
            volgen::Spec::GfproxyClient => {
                let is_refused =
                    matches!(reader, VolfileReader::Remote(ip) if !is_open_to(volume, ip));
                is_refused || volume.options.flag("config.gfproxyd") != Some(true)
            }
            _ => true,
        },
    }
}
