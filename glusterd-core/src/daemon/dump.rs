//! `glusterd coordinator dump`: a pool's records are saved.
//!
//! Mostly a job runs it, whose output nobody reads. So it fails where it would save records that do not count any more, or
//! replace the backup of the pool that this node has lost. See decision 0165.

use super::answer::CommandAnswer;
use super::ask::RunningDaemon;
use super::backup::volumes;
use super::dump_file::{load, refuse_special_file, save};
use super::force::others_that_run;
use super::relocate::{LOCAL, NamedService, Relocation};
use crate::membership::noted_generation;
use crate::model::Volume;
use crate::store::transfer::Records;
use crate::store::{Outdated, Pool};
use anyhow::{Context, bail, ensure};
use coord_api::without_parameters;
use serde_json::json;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use tokio::time::timeout;
use uuid::Uuid;

/// What stands for the standard output in the place of a file.
const STANDARD_OUTPUT: [&str; 2] = ["-", "/dev/stdout"];
const STATUS_TIMEOUT: Duration = Duration::from_secs(15);
const FORCE_READS: &str = "--force saves it all the same";

impl Relocation {
    pub(super) async fn dump(
        &self,
        url: &str,
        file: Option<&Path>,
        pool: Option<Uuid>,
        force: bool,
    ) -> anyhow::Result<CommandAnswer> {
        let in_use = without_parameters(&self.settings.coordinator.url);
        ensure!(
            force || url != LOCAL || in_use == LOCAL,
            "this node uses {in_use}: dump that. It has left its built-in store; {FORCE_READS}"
        );
        if !force {
            self.refuse_held(url).await?;
        }
        let records = match self.running(url).await? {
            Some(daemon) => Records::from_json(&daemon.dump(pool).await?)?,
            None => {
                if !force && url == LOCAL && in_use == LOCAL {
                    self.refuse_stopped_copy().await?;
                }
                let service = self.open(url).await?;
                let pool = self.choose(&service, pool).await?;
                if !force {
                    self.refuse_outdated(&service, pool).await?;
                }
                let records = service.read_whole(pool).await?;
                service.close().await;
                records
            }
        };
        let (pool, text) = (records.pool, records.to_json());
        let is_file = |path: &&Path| !STANDARD_OUTPUT.iter().any(|it| *path == Path::new(it));
        let Some(path) = file.filter(is_file) else {
            return Ok(CommandAnswer { fields: serde_json::from_str(&text)?, text });
        };
        let write = || {
            refuse_special_file(path)?;
            if !force {
                refuse_better_backup(path, &records)?;
            }
            anyhow::Ok(save(path, &text)?)
        };
        write().with_context(|| path.display().to_string())?;
        let (count, path) = (records.values.len(), path.display().to_string());
        Ok(CommandAnswer {
            text: format!("pool {}: {count} records in {path}\n", pool.0),
            fields: json!({"pool": pool.0, "records": count, "file": path}),
        })
    }

    /// The daemon that has the built-in store open, if that is what the URL names.
    async fn running(&self, url: &str) -> anyhow::Result<Option<RunningDaemon>> {
        if url != LOCAL {
            return Ok(None);
        }
        let Some(daemon) = RunningDaemon::find(&self.settings).await? else { return Ok(None) };
        Ok((daemon.status().await?.url == LOCAL).then_some(daemon))
    }

    /// # Errors
    /// The daemon here is connected to the service and does not follow it, as one that was set back, emptied or left.
    async fn refuse_held(&self, url: &str) -> anyhow::Result<()> {
        // A service is saved beside a daemon that hangs, too.
        let status = async { RunningDaemon::find(&self.settings).await.ok()??.status().await.ok() };
        let status = timeout(STATUS_TIMEOUT, status).await.ok().flatten();
        match status.filter(|it| it.held && it.url == without_parameters(url)) {
            Some(status) => bail!(
                "this node does not follow the service now, so what that has may not count; {FORCE_READS}. {}",
                status.reason.unwrap_or_default()
            ),
            None => Ok(()),
        }
    }

    /// # Errors
    /// Other nodes go on with the built-in store while this one's daemon is stopped.
    async fn refuse_stopped_copy(&self) -> anyhow::Result<()> {
        let others = others_that_run(&self.settings).await?;
        ensure!(
            others.is_empty(),
            "the built-in store is not in use here and is on {}, so this node may lack changes: dump there, or start glusterd here. {FORCE_READS}",
            others.join(", ")
        );
        Ok(())
    }

    /// # Errors
    /// The pool has gone on in another service.
    async fn refuse_outdated(&self, service: &NamedService<'_>, pool: Pool) -> anyhow::Result<()> {
        let noted = noted_generation(&self.settings.workdir, pool);
        match service.generation(pool).await?.outdated(noted) {
            Some(Outdated::MovedTo(url)) => {
                bail!(
                    "the pool has moved to {url}: dump that. This service has a former state of it; {FORCE_READS}"
                )
            }
            Some(Outdated::Older { .. } | Outdated::Apart) => {
                bail!(
                    "this service has another state of the pool than this node has followed since a move or a restore; {FORCE_READS}"
                )
            }
            // Reading refuses what is unfinished, with `--force` too.
            Some(Outdated::Unfinished) | None => Ok(()),
        }
    }
}

/// A node that was installed anew, or detached, has a pool of its own; one that was away, or a service that was set back, an earlier state.
///
/// # Errors
/// The file is the backup of another pool, with nodes that `records` lack; or it has a later version of a volume.
fn refuse_better_backup(path: &Path, records: &Records) -> anyhow::Result<()> {
    let Some(saved) = load(path).ok().and_then(|text| Records::from_json(&text).ok()) else {
        return Ok(());
    };
    let nodes = records.nodes();
    ensure!(
        saved.pool == records.pool || saved.nodes().keys().all(|node| nodes.contains_key(node)),
        "it is the backup of the pool {}, and stays. The pool {} is another one, with {} nodes that have peers or bricks: this \
         node may have lost its files, or been detached. --force overwrites the backup",
        saved.pool.0,
        records.pool.0,
        nodes.len()
    );
    let versions: BTreeMap<_, _> =
        volumes(records).iter().map(|(it, _)| (it.id, it.version)).collect();
    let is_later = |it: &Volume| versions.get(&it.id).is_some_and(|now| *now < it.version);
    if let Some((later, _)) = volumes(&saved).iter().find(|(it, _)| is_later(it)) {
        bail!(
            "it has a later state of the volume {}, and stays. This node may have been away, the service set back, or an \
             earlier backup restored. --force overwrites the backup",
            later.name
        );
    }
    Ok(())
}
