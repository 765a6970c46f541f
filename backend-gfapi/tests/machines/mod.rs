//! Clients on the machines of the bricks.
//!
//! Elsewhere a server answers for the others, so a client may reach one alone. A client of bricks needs a majority of
//! them itself. One that is pinned to a server is taken to run on that server's machine: it shares what happens to it.

use async_trait::async_trait;
use conformance::{Fault, Harness, Hooks, Timing};
use coord_api::{Coordinator, Result};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

pub struct OnMachines<H> {
    inner: H,
    /// The machine of each pinned client.
    pinned: Mutex<BTreeMap<usize, usize>>,
    /// The namespaces of cases that run.
    in_use: tokio::sync::Mutex<BTreeSet<String>>,
}

impl<H: Harness> OnMachines<H> {
    pub fn new(inner: H) -> OnMachines<H> {
        OnMachines { inner, pinned: Mutex::default(), in_use: Default::default() }
    }

    /// What a fault of machines does to the clients on them.
    fn felt(&self, fault: &Fault) -> Vec<Fault> {
        let pinned = self.pinned.lock().unwrap();
        let felt = |(client, machine): (&usize, &usize)| match fault {
            Fault::PauseServer(at) if at == machine => Some(Fault::BlackholeClient(*client)),
            Fault::PartitionServers(sets) => {
                let own = sets.iter().find(|set| set.contains(machine))?;
                let is_minority = own.len() * 2 <= self.inner.hooks().servers;
                is_minority.then_some(Fault::PinClient(*client, *machine))
            }
            _ => None,
        };
        pinned.iter().filter_map(felt).collect()
    }
}

#[async_trait]
impl<H: Harness> Harness for OnMachines<H> {
    fn name(&self) -> &'static str {
        self.inner.name()
    }

    fn hooks(&self) -> Hooks {
        self.inner.hooks()
    }

    fn timing(&self) -> Timing {
        self.inner.timing()
    }

    async fn connect(&self, ns: &str, client: usize) -> Result<Arc<dyn Coordinator>> {
        self.in_use.lock().await.insert(ns.to_owned());
        self.inner.connect(ns, client).await
    }

    /// Empties the bricks whenever no case runs. Healing reads the whole folder, and the files of all former cases would
    /// be many times those of a pool, whose log is trimmed.
    async fn destroy(&self, ns: &str) -> Result<()> {
        let mut in_use = self.in_use.lock().await;
        in_use.retain(|name| !name.starts_with(ns));
        match in_use.is_empty() {
            true => self.inner.inject(&Fault::WipeCluster).await,
            false => Ok(()),
        }
    }

    async fn inject(&self, fault: &Fault) -> Result<()> {
        if let Fault::PinClient(client, machine) = fault {
            self.pinned.lock().unwrap().insert(*client, *machine);
            return Ok(());
        }
        for felt in self.felt(fault) {
            self.inner.inject(&felt).await?;
        }
        self.inner.inject(fault).await
    }

    async fn heal(&self, fault: &Fault) -> Result<()> {
        if let Fault::PinClient(client, _) = fault {
            // The connections may still be as the machine's faults have left them.
            self.pinned.lock().unwrap().remove(client);
            return self.inner.heal(fault).await;
        }
        for felt in self.felt(fault) {
            self.inner.heal(&felt).await?;
        }
        self.inner.heal(fault).await
    }
}
