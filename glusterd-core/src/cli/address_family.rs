//! Whether mounts would find a volume's bricks under another `transport.address-family`.
//!
//! A client looks for addresses of that family alone. Bricks and mounts that run go on, and the fault shows at the next mount.
//!
//! Facts: libglusterfs/src/common-utils.c `gf_resolve_ip6` (v10.3).

use crate::model::Refusal;
use crate::ops::{HostFacts, LocateHosts, PlanContext};
use crate::options::{FAMILY, OptionChange};
use std::collections::BTreeSet;
use std::net::IpAddr;

const INET6: &str = "inet6";

/// # Errors
/// A started volume gets a family in which the daemon does not listen, or of which the host of one of its bricks has no address. A name that is not resolved refuses nothing.
pub async fn refuse_family_without_addresses(
    cx: &PlanContext<'_>,
    change: &OptionChange,
) -> Result<(), Refusal> {
    for (before, after) in change.before_and_after(&cx.view.volumes) {
        let is_new = |family: &&str| before.options.value(FAMILY) != Some(family);
        let family = after.options.value(FAMILY).filter(is_new);
        let Some(family) = family.filter(|_| after.is_started()) else { continue };
        if family == INET6 && cx.node.address_family.as_deref() != Some(INET6) {
            return Err(Refusal::staged(format!(
                "glusterd and the bricks of {} listen at IPv4 addresses, so new mounts would reach none of them. Stop the volume, and \
                 restart glusterd on all nodes with 'option {FAMILY} {INET6}' in glusterd.vol first",
                after.name
            )));
        }
        let hosts = BTreeSet::from_iter(after.bricks.iter().map(|brick| brick.host.clone()));
        let found = cx.ask_here(LocateHosts { hosts: Vec::from_iter(hosts) }).await;
        if let Some(host) = found.iter().flatten().find(|host| lacks_family(host, family)) {
            return Err(Refusal::staged(format!(
                "{} has no address of the family {family}, so new mounts of {} would not reach its bricks. Give the name such an \
                 address first",
                host.name, after.name
            )));
        }
    }
    Ok(())
}

fn lacks_family(host: &HostFacts, family: &str) -> bool {
    let mut addresses = host.addresses.iter().filter_map(|at| at.parse::<IpAddr>().ok()).peekable();
    addresses.peek().is_some() && addresses.all(|at| at.is_ipv6() != (family == INET6))
}
