//! All users of the service have to name the same bricks in the same order.
//!
//! A majority of `n1,n2,n3` need not overlap with one of `n1,n2,n4`, so both could write a record of the same number. And the
//! bricks note what is to be healed by the places in the list. So the first user leaves its list in the volume.

use backend_log::LogDriver;
use coord_api::{Error, ErrorKind, Result};

/// The item with the list. Those of namespaces have a dot in their names.
pub const HOST_LIST: &str = "hosts";

/// # Errors
/// `Misconfigured` if the service was set up with another list; as [`LogDriver::read`] and [`LogDriver::create`].
pub async fn check(driver: &dyn LogDriver, hosts: &[String]) -> Result<()> {
    let ours = hosts.join(",");
    let mut kept = driver.read(HOST_LIST).await?;
    if kept.is_none() {
        // Whether this user or another one was first, the next read shows.
        driver.create(HOST_LIST, ours.clone().into()).await?;
        kept = driver.read(HOST_LIST).await?;
    }
    let unhealed = || Error::none(ErrorKind::Unavailable).because("the bricks are not healed yet");
    let kept = kept.ok_or_else(unhealed)?;
    if kept == ours {
        return Ok(());
    }
    let kept = String::from_utf8_lossy(&kept);
    Err(Error::none(ErrorKind::Misconfigured).because(format_args!(
        "these bricks were set up as gfapi://{kept}, not as gfapi://{ours}. Write the former line again; \
         the README of glusterd's sources has the steps that change it"
    )))
}
