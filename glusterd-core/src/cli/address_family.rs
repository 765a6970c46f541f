//! Whether mounts would find a volume's bricks under another `transport.address-family`.
//!
//! A client looks for addresses of that family alone, and a brick listens in the family that it was started with. Mounts that run go on, and
//! the fault shows at the next one.
//!
//! Facts: libglusterfs/src/common-utils.c `gf_resolve_ip6`, rpc/rpc-transport/socket/src/name.c (v10.3).

use crate::model::Refusal;
use crate::ops::{HostFacts, LocateHosts, PlanContext};
use crate::options::{FAMILY, OptionChange};
use std::collections::BTreeSet;
use std::net::IpAddr;

/// # Errors
/// A started volume gets a family in which one of its bricks may not be reached. A name that is not resolved refuses nothing.
pub async fn refuse_unreachable_family(
    cx: &PlanContext<'_>,
    change: &OptionChange,
) -> Result<(), Refusal> {
    for (before, after) in change.before_and_after(&cx.view.volumes) {
        let is_new = |family: &&str| before.options.value(FAMILY) != Some(family);
        let family = after.options.value(FAMILY).filter(is_new);
        let Some(family) = family.filter(|_| after.is_started()) else { continue };
        let hosts = BTreeSet::from_iter(after.bricks.iter().map(|brick| brick.host.clone()));
        let found = cx.ask_here(LocateHosts { hosts: Vec::from_iter(hosts) }).await;
        if let Some(host) = found.iter().flatten().find(|host| is_unreachable(host, family)) {
            return Err(Refusal::staged(format!(
                "New mounts of {} may not reach its bricks on {} in the family {family}. Stop the volume first. Its hosts need addresses \
                 of that family, and glusterd has to listen there ('option {FAMILY}' in glusterd.vol)",
                after.name, host.name
            )));
        }
    }
    Ok(())
}

/// A brick that listens at IPv6 addresses takes IPv4 too. One whose host has no IPv4 address listens there already. Debian gives a
/// machine's own name an address of the loopback, which says nothing.
fn is_unreachable(host: &HostFacts, family: &str) -> bool {
    let has_inet = host
        .addresses
        .iter()
        .any(|at| matches!(at.parse(), Ok(IpAddr::V4(at)) if !at.is_loopback()));
    let has_inet6 = host.addresses.iter().any(|at| matches!(at.parse(), Ok(IpAddr::V6(_))));
    match family {
        "inet6" => has_inet,
        _ => has_inet6 && !has_inet,
    }
}
