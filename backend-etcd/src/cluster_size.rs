//! Finds a server that has become a cluster of its own.
//!
//! One that was restored or forced has the same keys as the others, and may have the same cluster id: only its list of
//! members tells.

use crate::attempt::AttemptError;
use coord_api::check_cluster_size;
use etcd_client::Client;

/// Why the server must not be used, if it must not. `named`: how many servers the address has.
///
/// # Errors
/// It does not answer; nothing was changed.
pub(crate) async fn own_cluster(
    mut client: Client,
    named: usize,
) -> Result<Option<AttemptError>, AttemptError> {
    if check_cluster_size(1, named).is_ok() {
        return Ok(None);
    }
    let listed = match client.member_list().await.map_err(AttemptError::from) {
        Ok(listed) => listed,
        Err(fault) if fault.elsewhere => return Err(fault.harmless()),
        // A user who may not ask is not kept from working.
        Err(_) => return Ok(None),
    };
    // A proxy lists itself alone, without an id.
    let is_proxy = listed.members().iter().any(|member| member.id() == 0);
    let error = check_cluster_size(listed.members().len(), named).err().filter(|_| !is_proxy);
    Ok(error.map(|error| {
        let why = error.detail.as_deref().unwrap_or_default();
        AttemptError::new(error.kind.clone(), why).harmless().elsewhere()
    }))
}
