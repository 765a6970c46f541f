//! Acts on the moves of `service`: quotad, bitd, scrub, snapd, gfproxyd.

use super::launch::LaunchContext;
use super::notices::HEALER;
use super::record::{Running, State};
use super::retry_pause::ServiceAttempt;
use super::service::{
    BITD, SCRUB, SERVICES, SNAPD, ServiceInstance, ServiceKey, ServiceKind, ServiceMove,
    ServiceRecord, ServiceScope, Stamp, decide, topology, wanted,
};
use super::serving::Failure;
use super::supervisor::Supervisor;
use crate::host::{OperatorEvent, ProcessRef};
use crate::mirror::Mirror;
use crate::model::VolumeName;
use crate::store::View;
use crate::volgen::lookup;
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The commands of all volumes wait meanwhile. Stock's daemon kills a service after a tenth of a second.
pub(super) const END_BOUND: Duration = Duration::from_secs(3);

/// A volfile of a daemon that serves a thousand volumes is a few MiB.
pub const VOLFILE_BYTES_MAX: u64 = 64 << 20;

fn key(service: ServiceInstance<'_>) -> ServiceKey {
    (service.kind.name, service.volume.unwrap_or_default().to_owned())
}

impl Supervisor {
    pub(super) fn service_record(&self, service: ServiceInstance<'_>) -> Option<ServiceRecord> {
        self.services.lock().get(&key(service)).cloned()
    }

    pub(super) async fn serve(self: &Arc<Supervisor>, view: Arc<View>) -> Arc<[Failure]> {
        let work = async |view: Arc<View>| {
            let begun = Instant::now();
            let mut failures = self.converge_shd(&view, ServiceAttempt::First).await;
            failures.extend(self.converge_services(&view).await);
            if !failures.is_empty() {
                self.service_retry.lock().plan(begun);
            }
            failures
        };
        self.serving.once_for_all(view, work).await
    }

    /// Brings all of them in line. One at a time: they share volfiles and are few.
    pub(super) async fn converge_services(
        self: &Arc<Supervisor>,
        view: &Arc<View>,
    ) -> Vec<Failure> {
        let mut failures = Vec::new();
        for kind in SERVICES {
            for name in self.volumes_of(kind, view).await {
                let service = ServiceInstance { kind, volume: name.as_deref() };
                if let Err(text) = self.converge_service(view, service).await {
                    tracing::error!(service = kind.name, volume = name, text, "service failed");
                    self.notify_of_service(OperatorEvent::ServiceFailed, &key(service));
                    let volume = name.as_deref().and_then(VolumeName::parse);
                    failures.push(Failure { volume, text });
                }
            }
        }
        failures
    }

    /// For a brick that has been started again. The scrubber connects to it, and then scrubs no volume any more (seen on 10.3 and 11.1), so
    /// it is replaced when the services are brought in line next.
    pub(super) fn outdate_scrubber(&self) {
        if let Some(record) = self.services.lock().get_mut(&(SCRUB.name, String::new())) {
            record.topology = 0;
        }
    }

    /// Starts those again that have died and for which writes wait, a self-heal daemon that has crashed, and all that have not come up.
    /// `false`: there was none.
    /// Nothing is started while all bricks of the node are down, as after `stop-all-gluster-processes.sh`.
    pub async fn restart_services(self: &Arc<Supervisor>, view: &Arc<View>) -> bool {
        let states: Vec<State> = self.bricks.lock().values().map(|it| it.state.clone()).collect();
        if states.contains(&State::Dead) && states.iter().all(|it| it.running().is_none()) {
            return false;
        }
        let mut has_tried = false;
        for kind in SERVICES.into_iter().filter(|kind| kind.holds_up_writes) {
            for name in self.volumes_of(kind, view).await {
                let service = ServiceInstance { kind, volume: name.as_deref() };
                has_tried |= self.serving.alone(self.restart_service(view, service)).await;
            }
        }
        has_tried | self.restart_shd(view).await | self.retry_services(view).await
    }

    /// Whether it was due. What has run and was ended stays down, and so does a bitrot daemon that was stopped for a leaving brick.
    async fn retry_services(self: &Arc<Supervisor>, view: &Arc<View>) -> bool {
        if !self.service_retry.lock().take_due(Instant::now()) {
            return false;
        }
        let retry = async {
            let (begun, view) =
                (Instant::now(), self.serving.newest().unwrap_or_else(|| view.clone()));
            // A dead one is started when its stamp is another one.
            self.shd
                .lock()
                .iter_mut()
                .filter(|it| it.has_not_started())
                .for_each(|it| it.stamp.clear());
            let failures = self.converge_shd(&view, ServiceAttempt::Repeated).await;
            let mut why = failures.into_iter().next().map(|it| it.text);
            for kind in SERVICES {
                for name in self.volumes_of(kind, &view).await {
                    let service = ServiceInstance { kind, volume: name.as_deref() };
                    why = why.or(self.retry_service(&view, service).await.err());
                }
            }
            let Some(why) = why else { return self.service_retry.lock().succeed() };
            tracing::warn!(why, "a service has still not come up");
            self.service_retry.lock().plan(begun);
        };
        self.serving.alone(retry).await;
        true
    }

    async fn retry_service(
        self: &Arc<Supervisor>,
        view: &Arc<View>,
        service: ServiceInstance<'_>,
    ) -> Result<(), String> {
        match self.services.lock().get_mut(&key(service)) {
            Some(record) if record.state == State::Dead && record.has_not_started => {
                record.stamp.clear()
            }
            _ => return Ok(()),
        }
        self.converge_service(view, service).await
    }

    /// Whether it was tried. One whose volumes have changed is left to the turn that has written their volfiles.
    async fn restart_service(
        self: &Arc<Supervisor>,
        view: &Arc<View>,
        service: ServiceInstance<'_>,
    ) -> bool {
        let dead = self.service_record(service);
        let dead = dead.filter(|it| it.state == State::Dead && it.stamp == wanted(view, service));
        let Some(ServiceRecord { stamp, topology, .. }) = dead else { return false };
        let (name, volume) = (service.kind.name, service.volume);
        tracing::warn!(name, volume, "a service is started again, since writes wait for it");
        let outcome = self.launch_service(view, service).await;
        if let Err(text) = self.record_service(service, stamp, topology, outcome).await {
            tracing::error!(service = name, volume, text, "service failed");
        }
        true
    }

    /// The volumes that need one, and those of which a daemon is known or has left its pid file; `None` for a node's daemon.
    async fn volumes_of(&self, kind: &ServiceKind, view: &View) -> BTreeSet<Option<String>> {
        match kind.scope {
            // `shd` sees to it.
            ServiceScope::Attached => BTreeSet::new(),
            ServiceScope::Node => BTreeSet::from([None]),
            ServiceScope::Volume => {
                let left = self.first_pid_files().await.iter();
                let left = left.filter(|(_, file)| file.ends_with(kind.pid_file));
                let left =
                    left.filter_map(|(folder, _)| Some(view.volume(folder)?.name.to_string()));
                let services = self.services.lock();
                let known = services.keys().filter(|(name, _)| *name == kind.name);
                let known = known.map(|(_, volume)| volume.clone());
                let needed = view.started().filter(|volume| (kind.needs)(volume));
                let needed = needed.map(|volume| volume.name.as_str().to_owned());
                known.chain(needed).chain(left).map(Some).collect()
            }
        }
    }

    async fn converge_service(
        self: &Arc<Supervisor>,
        view: &Arc<View>,
        service: ServiceInstance<'_>,
    ) -> Result<(), String> {
        let _no_brick_leaves =
            match (service.kind.name == BITD.name).then(|| self.bitrot_pause.exclude()) {
                Some(None) => return Ok(()),
                guard => guard,
            };
        let stamp = wanted(view, service);
        let shape = if stamp.is_empty() { 0 } else { self.topology_of(view, service).await? };
        let record = self.service_record(service);
        match decide(service.kind.scope, &stamp, shape, record.as_ref()) {
            ServiceMove::Nothing => Ok(()),
            ServiceMove::Note => {
                if let Some(record) = self.services.lock().get_mut(&key(service)) {
                    record.stamp = stamp;
                }
                Ok(())
            }
            ServiceMove::Replace if self.is_proxy_held(view, service) => Ok(()),
            ServiceMove::Stop => self.stop_service(view, service).await,
            step => {
                if step == ServiceMove::Replace {
                    self.end_service(view, service).await?;
                }
                let found = match step {
                    ServiceMove::Adopt => self.adopt_service(view, service, shape).await?,
                    _ => None,
                };
                let outcome = match found {
                    Some(running) => Ok(running),
                    None => self.launch_service(view, service).await,
                };
                self.record_service(service, stamp, shape, outcome).await
            }
        }
    }

    /// The process that a former daemon left. One that was started with another `topology` is ended: it cannot load a further graph,
    /// since its own port is taken.
    async fn adopt_service(
        &self,
        view: &View,
        service: ServiceInstance<'_>,
        topology: u64,
    ) -> Result<Option<Running>, String> {
        let Some(found) = self.running_service(view, service).await else { return Ok(None) };
        let (pid_file, now) = (service.pid_file(self.host.dirs()), topology.to_string());
        if self.value_at_start(&pid_file, found.pid, &now).await == now {
            return Ok(Some(found));
        }
        self.end_service(view, service).await.map(|()| None)
    }

    /// That of the service's volfile. One that is missing, as on a full disk, is made for the service when it asks.
    async fn topology_of(&self, view: &View, service: ServiceInstance<'_>) -> Result<u64, String> {
        let (dirs, volfile) = (self.host.dirs(), service.volfile(self.host.dirs()));
        let generated = || {
            let target = lookup(&view.volumes, &service.volfile_id(), true)?;
            Mirror::new(&dirs.work, self.settings.bind_address.clone()).generated(view, &target)
        };
        match self.host.read(&volfile, VOLFILE_BYTES_MAX).await {
            Ok(text) => Ok(topology(&text)),
            Err(error)
                if error.kind() == ErrorKind::NotFound
                    && let Some(text) = generated() =>
            {
                Ok(topology(text.as_bytes()))
            }
            Err(error) => Err(format!("{volfile}: {error}")),
        }
    }

    async fn record_service(
        self: &Arc<Supervisor>,
        service: ServiceInstance<'_>,
        stamp: Stamp,
        topology: u64,
        outcome: Result<Running, String>,
    ) -> Result<(), String> {
        let state = outcome.clone().map_or(State::Dead, State::Running);
        let pid_file = service.pid_file(self.host.dirs());
        if let Some(running) = state.running().filter(|_| service.volume.is_some()) {
            self.note_value_at_start(&pid_file, running.pid, &topology.to_string()).await;
        }
        let record =
            ServiceRecord { state, stamp, topology, pid_file, has_not_started: outcome.is_err() };
        self.services.lock().insert(key(service), record);
        self.processes_changed();
        if let Ok(running) = &outcome {
            let name = format!("{}-{}", service.kind.name, key(service).1);
            // One that was found running signs in only when it has connected again.
            if running.port != 0
                && let Err(error) = self.ports.enter(&name, running.port)
            {
                tracing::warn!(name, %error, "clients will not find a service");
            }
            self.notify_of_service(OperatorEvent::ServiceConnected, &key(service));
        }
        outcome.map(|running| self.watch(running))
    }

    async fn launch_service(
        &self,
        view: &View,
        service: ServiceInstance<'_>,
    ) -> Result<Running, String> {
        self.refuse_outdated_proxy(view, service).await?;
        let dirs = self.host.dirs();
        for folder in service.folders(dirs) {
            self.make_folder(&folder).await?;
        }
        let cx = LaunchContext { settings: &self.settings, dirs, view };
        let (pid_file, socket) = (service.pid_file(dirs), service.socket(dirs, view.me));
        if service.kind.scope != ServiceScope::Volume {
            return self.launch_on_socket(&service.command(cx, 0), &pid_file, socket).await;
        }
        let (process, port) =
            self.launch_on_port(|port| service.command(cx, port), &pid_file).await?;
        Ok(Running { pid: process.pid, port, socket, is_multiplexing: false })
    }

    /// A live process of this service that a former daemon left.
    async fn running_service(&self, view: &View, service: ServiceInstance<'_>) -> Option<Running> {
        let dirs = self.host.dirs();
        let pid_file = service.pid_file(dirs);
        if let Some(running) = self.running_of(&pid_file, service.socket(dirs, view.me)).await {
            return Some(running);
        }
        // Stock's daemon gives every service of a volume the socket of the snapshot daemon.
        let of_stock = ServiceInstance { kind: &SNAPD, volume: Some(service.volume?) };
        self.running_of(&pid_file, of_stock.socket(dirs, view.me)).await
    }

    async fn stop_service(&self, view: &View, service: ServiceInstance<'_>) -> Result<(), String> {
        self.end_service(view, service).await?;
        let pid_file = service.pid_file(self.host.dirs());
        let gone = service.volume.is_some_and(|name| view.volume(name).is_none());
        let stopped = ServiceRecord {
            state: State::Stopped,
            stamp: Vec::new(),
            topology: 0,
            pid_file,
            has_not_started: false,
        };
        let mut services = self.services.lock();
        match gone {
            true => services.remove(&key(service)),
            false => services.insert(key(service), stopped),
        };
        drop(services);
        self.processes_changed();
        Ok(())
    }

    /// Ends the recorded process, or one that an earlier daemon left, and takes its files away.
    pub(super) async fn end_service(
        &self,
        view: &View,
        service: ServiceInstance<'_>,
    ) -> Result<(), String> {
        let known = self.service_record(service).and_then(|record| record.state.running().cloned());
        let running = match known {
            Some(running) => Some(running),
            None => self.running_service(view, service).await,
        };
        if let Some(record) = self.services.lock().get_mut(&key(service)) {
            record.state = State::Stopped;
        }
        let dirs = self.host.dirs();
        if let Some(running) = running {
            self.end_process_within(&running.reference(), END_BOUND).await?;
            self.ports.purge(&format!("{}-{}", service.kind.name, key(service).1), running.port);
            self.unlink(&service.socket(dirs, view.me)).await;
        }
        self.unlink(&service.pid_file(dirs)).await;
        Ok(())
    }

    pub(super) fn service_ended(&self, process: &Running) {
        for (key, record) in self.services.lock().iter_mut() {
            if record.state.running() == Some(process) {
                let (name, volume) = key;
                tracing::error!(name, volume, pid = process.pid, "service died");
                record.state = State::Dead;
                self.ports.purge(&format!("{name}-{volume}"), process.port);
                self.notify_of_service(OperatorEvent::ServiceDisconnected, key);
            }
        }
        if let Some(record) = self.shd.lock().as_mut()
            && record.state.running() == Some(process)
        {
            tracing::error!(pid = process.pid, "self-heal daemon died");
            record.state = State::Dead;
            self.host.tell_operators(&OperatorEvent::ServiceDisconnected(HEALER));
        }
    }

    /// Ends a process found through a pid file alone, if its command line has `marker`.
    pub(super) async fn end_by_pid_file(&self, pid_file: &str, marker: &str) -> Result<(), String> {
        if let Some(process) = self.host.process_of(pid_file).await {
            let target = ProcessRef { pid: process.pid, marker: marker.to_owned() };
            self.end_process(&target).await?;
        }
        self.unlink(pid_file).await;
        Ok(())
    }
}
