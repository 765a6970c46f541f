//! A service of items in memory, with the faults of a real one.

use async_trait::async_trait;
use backend_log::{Creation, LogDriver, ServiceDescription};
use bytes::Bytes;
use conformance::{Fault, Harness, Hooks, Timing};
use coord_api::{Coordinator, Error, ErrorKind, OpenOpts, Result};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tokio::sync::{Notify, watch};

/// The items, and what is wrong.
#[derive(Debug, Default)]
pub struct Service {
    items: Mutex<BTreeMap<String, Bytes>>,
    announced: Mutex<HashMap<String, Arc<Notify>>>,
    troubles: watch::Sender<Troubles>,
    /// Creations that fail, each once: the first letter of an item's kind, and the error.
    refused: Mutex<Vec<(char, Error)>>,
}

#[derive(Clone, Debug, Default)]
struct Troubles {
    /// Of one client.
    clients: HashMap<usize, Trouble>,
    /// Of the service itself.
    service: Option<Trouble>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    Refused,
    /// Requests are held, and arrive when the trouble is over.
    Silent,
    /// Requests arrive, answers do not.
    Deaf,
    Slow(Duration),
}

/// One client's way to it.
#[derive(Debug)]
pub struct ServiceClient {
    pub service: Arc<Service>,
    pub number: usize,
}

impl Service {
    pub fn names(&self) -> Vec<String> {
        self.items.lock().unwrap().keys().cloned().collect()
    }

    /// Changes or removes an item behind everybody's back; returns what it held.
    pub fn replace(&self, name: &str, content: Option<Bytes>) -> Option<Bytes> {
        let mut items = self.items.lock().unwrap();
        match content {
            Some(content) => items.insert(name.to_owned(), content),
            None => items.remove(name),
        }
    }

    /// The next creation of an item of this kind fails, and has no effect whatever the error says.
    pub fn refuse(&self, kind: char, error: Error) {
        self.refused.lock().unwrap().push((kind, error));
    }

    fn refusal(&self, name: &str) -> Option<Error> {
        let kind = name.rsplit('.').next()?.chars().next()?;
        let mut refused = self.refused.lock().unwrap();
        let at = refused.iter().position(|(of, _)| *of == kind)?;
        Some(refused.remove(at).1)
    }

    fn bell(&self, log: &str) -> Arc<Notify> {
        self.announced.lock().unwrap().entry(log.to_owned()).or_default().clone()
    }

    /// Of one client from now on.
    pub fn set(&self, client: usize, trouble: Option<Trouble>) {
        self.troubles.send_modify(|troubles| {
            match trouble {
                Some(trouble) => troubles.clients.insert(client, trouble),
                None => troubles.clients.remove(&client),
            };
        });
    }

    fn trouble(&self, client: usize) -> Option<Trouble> {
        let troubles = self.troubles.borrow();
        troubles.service.or_else(|| troubles.clients.get(&client).copied())
    }

    async fn until(&self, client: usize, holds: impl Fn(Option<Trouble>) -> bool) {
        let mut changes = self.troubles.subscribe();
        while !holds(self.trouble(client)) {
            changes.changed().await.unwrap();
        }
    }
}

impl ServiceClient {
    /// Does what a request asks for. It arrives whether its caller waits or not.
    async fn ask<T: Send + 'static>(
        &self,
        act: impl FnOnce(&mut BTreeMap<String, Bytes>) -> T + Send + 'static,
    ) -> Result<T> {
        let (service, number) = (self.service.clone(), self.number);
        let request = async move {
            match service.trouble(number) {
                Some(Trouble::Refused) => return Err(ErrorKind::Unavailable.into()),
                Some(Trouble::Slow(by)) => tokio::time::sleep(by).await,
                _ => tokio::task::yield_now().await,
            }
            service.until(number, |now| now != Some(Trouble::Silent)).await;
            let done = act(&mut service.items.lock().unwrap());
            if service.trouble(number) == Some(Trouble::Deaf) {
                service.until(number, |now| now != Some(Trouble::Deaf)).await;
                return Err(Error::unknown(ErrorKind::Unavailable));
            }
            Ok(done)
        };
        tokio::spawn(request).await.expect("no panic")
    }
}

#[async_trait]
impl LogDriver for ServiceClient {
    fn describe(&self) -> ServiceDescription {
        let (version, members) = ("1".into(), vec![]);
        ServiceDescription { backend: "items", version, members, in_memory: false }
    }

    async fn create(&self, name: &str, content: Bytes) -> Result<Creation> {
        assert!(name.len() <= 200 && content.len() <= 2 << 20, "{name}: {}", content.len());
        if let Some(error) = self.service.refusal(name) {
            return Err(error);
        }
        let name = name.to_owned();
        self.ask(|items| match items.entry(name) {
            std::collections::btree_map::Entry::Occupied(_) => Creation::Exists,
            std::collections::btree_map::Entry::Vacant(free) => {
                free.insert(content);
                Creation::Done
            }
        })
        .await
    }

    async fn read(&self, name: &str) -> Result<Option<Bytes>> {
        let name = name.to_owned();
        self.ask(move |items| items.get(&name).cloned())
            .await
            .map_err(|error| Error::none(error.kind))
    }

    async fn remove(&self, name: &str) -> Result<()> {
        let name = name.to_owned();
        self.ask(move |items| drop(items.remove(&name))).await
    }

    async fn announce(&self, log: &str) {
        self.service.bell(log).notify_waiters();
    }

    async fn announced(&self, log: &str) {
        self.service.bell(log).notified().await;
    }
}

/// The suite's access to the service.
#[derive(Default)]
pub struct ItemsHarness {
    service: Arc<Service>,
    /// The namespaces of handles that are open.
    open: Mutex<Vec<(String, Weak<dyn Coordinator>)>>,
}

impl ItemsHarness {
    fn set(&self, client: usize, trouble: Option<Trouble>) {
        self.service.set(client, trouble);
    }

    fn set_service(&self, trouble: Option<Trouble>) {
        self.service.troubles.send_modify(|troubles| troubles.service = trouble);
    }
}

#[async_trait]
impl Harness for ItemsHarness {
    fn name(&self) -> &'static str {
        "items"
    }

    fn hooks(&self) -> Hooks {
        Hooks {
            servers: 1,
            kill: true,
            pause: true,
            proxy: true,
            expire: true,
            wipe: true,
            ..Hooks::default()
        }
    }

    fn timing(&self) -> Timing {
        Timing {
            ttl: Duration::from_secs(4),
            detect: Duration::from_millis(500),
            request: Duration::from_secs(5),
            ..Timing::default()
        }
    }

    async fn connect(&self, ns: &str, client: usize) -> Result<Arc<dyn Coordinator>> {
        let timing = self.timing();
        let opts = OpenOpts {
            detect: timing.detect,
            request_timeout: timing.request,
            ..OpenOpts::default()
        };
        let driver = ServiceClient { service: self.service.clone(), number: client };
        let opened = backend_log::open(Arc::new(driver), ns.to_owned(), &opts).await?;
        let mut open = self.open.lock().unwrap();
        open.retain(|(_, handle)| handle.strong_count() > 0);
        open.push((ns.to_owned(), Arc::downgrade(&opened)));
        Ok(opened)
    }

    async fn inject(&self, fault: &Fault) -> Result<()> {
        match fault {
            Fault::CutClient(client) => self.set(*client, Some(Trouble::Refused)),
            Fault::BlackholeClient(client) => self.set(*client, Some(Trouble::Silent)),
            Fault::DropReplies(client) => self.set(*client, Some(Trouble::Deaf)),
            Fault::DelayClient(client, by) => self.set(*client, Some(Trouble::Slow(*by))),
            Fault::KillServer(_) => self.set_service(Some(Trouble::Refused)),
            Fault::PauseServer(_) => self.set_service(Some(Trouble::Silent)),
            Fault::WipeCluster => self.service.items.lock().unwrap().clear(),
            Fault::SessionExpiry(session) => {
                let spaces: BTreeSet<String> =
                    self.open.lock().unwrap().iter().map(|(ns, _)| ns.clone()).collect();
                for ns in spaces {
                    let driver =
                        ServiceClient { service: self.service.clone(), number: usize::MAX };
                    let opts = OpenOpts::default();
                    backend_log::end_session(Arc::new(driver), ns, *session, &opts).await?;
                }
            }
            _ => return Err(ErrorKind::Unsupported("this fault").into()),
        }
        Ok(())
    }

    async fn heal(&self, fault: &Fault) -> Result<()> {
        match fault {
            Fault::CutClient(client)
            | Fault::BlackholeClient(client)
            | Fault::DropReplies(client)
            | Fault::DelayClient(client, _) => self.set(*client, None),
            Fault::KillServer(_) | Fault::PauseServer(_) => self.set_service(None),
            _ => {}
        }
        Ok(())
    }
}
