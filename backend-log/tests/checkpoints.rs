//! Old records are removed, and nobody is misled by that; and what else the suite cannot see of a log.

#[allow(dead_code, reason = "the other test program uses the rest")]
mod service;

use coord_api::{
    Coordinator, CoordinatorExt, Error, ErrorKind, Key, OpenOpts, Prefix, ReadOpts, SessionOpts,
    Space, SpaceKind, Txn, WatchEvent, WatchOpts,
};
use futures_util::StreamExt;
use service::{Service, ServiceClient, Trouble};
use std::sync::Arc;
use std::time::{Duration, Instant};

async fn open(service: &Arc<Service>, number: usize) -> Arc<dyn Coordinator> {
    let driver = ServiceClient { service: service.clone(), number };
    let opts = OpenOpts { detect: Duration::from_millis(300), ..OpenOpts::default() };
    backend_log::open(Arc::new(driver), "pool".into(), &opts).await.unwrap()
}

fn key(n: u64) -> Key {
    Key::new(&Space::new("config").unwrap(), &format!("k{n}")).unwrap()
}

/// The numbers of the records that are there.
fn records(service: &Service) -> Vec<u64> {
    let number = |name: &String| name.rsplit_once(".r")?.1.parse().ok();
    service.names().iter().filter_map(number).collect()
}

/// Writes until two checkpoints have made the first records superfluous, and they are gone.
async fn fill(service: &Service, writer: &Arc<dyn Coordinator>) {
    for n in 0..4200 {
        writer.txn(Txn::new().put(&key(n % 7), n.to_string())).await.unwrap();
    }
    for _ in 0..100 {
        if records(service).len() < 2300 {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("{} records", records(service).len());
}

async fn start() -> (Arc<Service>, Arc<dyn Coordinator>) {
    let service = Arc::new(Service::default());
    let writer = open(&service, 0).await;
    let space = Space::new("config").unwrap();
    writer.ensure_space(&space, SpaceKind::Persistent).await.unwrap();
    (service, writer)
}

#[tokio::test]
async fn a_new_handle_begins_at_a_checkpoint_and_the_log_stays_short() {
    let (service, writer) = start().await;
    fill(&service, &writer).await;
    let late = open(&service, 1).await;
    let (found, at) = late.get(&key(4199 % 7), ReadOpts::default()).await.unwrap();
    assert_eq!(found.unwrap().value, "4199");
    assert_eq!(at, writer.get(&key(0), ReadOpts::default()).await.unwrap().1);
    assert!(late.txn(Txn::new().put(&key(0), "next")).await.unwrap().committed() > Some(at));
}

/// Its record gets a number that is free because the record that had it was removed.
#[tokio::test]
async fn a_write_that_arrives_after_its_number_was_removed_counts_for_nothing() {
    let (service, writer) = start().await;
    let sleeper = open(&service, 1).await;
    sleeper.barrier(None).await.unwrap();
    service.set(1, Some(Trouble::Silent));
    let late = Txn::new().put(&key(100), "late").within(Duration::from_millis(100));
    let answer = sleeper.txn(late).await.unwrap_err();
    assert!(answer.is_unknown(), "{answer}");
    fill(&service, &writer).await;
    // Old ones are still being removed, the lowest number first.
    let first = records(&service).into_iter().min();
    service.set(1, None);
    let newest = loop {
        match sleeper.get(&key(4199 % 7), ReadOpts::default()).await {
            Ok((found, _)) => break found.unwrap(),
            Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
        }
    };
    assert_eq!(newest.value, "4199");
    assert!(records(&service).into_iter().min() < first, "the late record was not written");
    for handle in [&sleeper, &writer, &open(&service, 2).await] {
        assert_eq!(handle.get(&key(100), ReadOpts::default()).await.unwrap().0, None);
    }
}

/// The first attempt certainly failed, of the second nobody knows; both have left data that are older.
#[tokio::test]
async fn a_checkpoint_has_the_data_of_its_own_attempt() {
    let (service, writer) = start().await;
    service.refuse('c', ErrorKind::Unavailable.into());
    service.refuse('c', Error::unknown(ErrorKind::Timeout));
    let is_written = || service.names().iter().any(|name| name.ends_with(".c1"));
    for n in 0.. {
        assert!(n < 3000, "no checkpoint");
        if is_written() {
            break;
        }
        writer.txn(Txn::new().put(&key(n), n.to_string())).await.unwrap();
    }
    let parts = service.names().iter().filter(|name| name.contains(".p1-")).count();
    assert_eq!(parts, 2, "those of the first attempt are removed");
    let everything = Prefix::all(&Space::new("config").unwrap());
    let list = async |handle: &Arc<dyn Coordinator>| {
        handle.list_page(&everything, None, usize::MAX, ReadOpts::default()).await.unwrap().0
    };
    let late = open(&service, 1).await;
    assert!(list(&late).await == list(&writer).await, "a new handle has other data");
}

#[tokio::test]
async fn a_long_log_may_be_read_for_longer_than_connecting_may_take() {
    let (service, writer) = start().await;
    for n in 0..100 {
        writer.txn(Txn::new().put(&key(n), "")).await.unwrap();
    }
    service.set(1, Some(Trouble::Slow(Duration::from_millis(20))));
    let connect_timeout = Duration::from_secs(1);
    let opts = OpenOpts { connect_timeout, ..OpenOpts::default() };
    let (driver, begun) = (ServiceClient { service: service.clone(), number: 1 }, Instant::now());
    let late = backend_log::open(Arc::new(driver), "pool".into(), &opts).await.unwrap();
    assert!(begun.elapsed() > connect_timeout);
    assert!(late.get(&key(99), ReadOpts::default()).await.unwrap().0.is_some());
}

#[tokio::test]
async fn a_full_disk_is_told_at_once_and_interrupts_no_watch() {
    let (service, writer) = start().await;
    let everything = Prefix::all(&Space::new("config").unwrap());
    let mut events = writer.watch(everything, WatchOpts::default());
    while !matches!(events.next().await, Some(WatchEvent::Synced { .. })) {}
    service.refuse('r', ErrorKind::StorageFull.into());
    let refused = writer.txn(Txn::new().put(&key(1), "refused")).await;
    assert_eq!(refused, Err(Error::none(ErrorKind::StorageFull)));
    writer.txn(Txn::new().put(&key(2), "written")).await.unwrap();
    let next = events.next().await;
    assert!(matches!(next, Some(WatchEvent::Changes { .. })), "{next:?}");
}

/// A heartbeat that waits for the service does not hold up the news.
#[tokio::test]
async fn a_session_is_lost_when_it_is_no_longer_valid() {
    let (service, writer) = start().await;
    let opts = SessionOpts { ttl: Duration::from_secs(4), name: "holder".into() };
    let session = writer.session(opts).await.unwrap();
    let mut state = session.state();
    // So the third heartbeat begins shortly before the end.
    tokio::time::sleep(Duration::from_millis(100)).await;
    service.set(0, Some(Trouble::Silent));
    let valid_until = state.borrow().valid_until().unwrap();
    // The handle notices it by this.
    let opts = ReadOpts::default();
    let read = tokio::time::timeout(Duration::from_millis(100), writer.get_many(&[], opts));
    read.await.unwrap_err();
    state.wait_for(|state| state.is_lost()).await.unwrap();
    let late = valid_until.elapsed();
    assert!(late < Duration::from_millis(500), "{late:?}");
    service.set(0, None);
}

/// Every request takes the same time, as on a service that agrees on reads too.
#[tokio::test]
async fn a_handle_that_writes_without_a_pause_lets_others_write() {
    let (service, busy) = start().await;
    let other = open(&service, 1).await;
    (0..2).for_each(|client| service.set(client, Some(Trouble::Slow(Duration::from_millis(5)))));
    let writers = [0, 1].map(|n| {
        let busy = busy.clone();
        tokio::spawn(async move { while busy.txn(Txn::new().put(&key(n), "v")).await.is_ok() {} })
    });
    for _ in 0..5 {
        let before = records(&service).len();
        other.txn(Txn::new().put(&key(2), "v")).await.unwrap();
        let waited = records(&service).len() - before;
        assert!(waited < 300, "{waited} records of the other one came first");
    }
    assert!(writers.iter().all(|writer| !writer.is_finished()));
}

#[tokio::test]
async fn opening_outlasts_a_short_outage() {
    let (service, _writer) = start().await;
    service.set(1, Some(Trouble::Refused));
    let ending = async {
        tokio::time::sleep(Duration::from_millis(300)).await;
        service.set(1, None);
    };
    tokio::join!(open(&service, 1), ending);
}

fn record_name(service: &Service, number: u64) -> String {
    let is_it =
        |name: &String| name.rsplit_once(".r").is_some_and(|(_, n)| n.parse() == Ok(number));
    service.names().into_iter().find(is_it).unwrap()
}

#[tokio::test]
async fn a_handle_ends_when_a_power_cut_takes_back_what_it_has_read() {
    let (service, writer) = start().await;
    let reader = open(&service, 1).await;
    writer.txn(Txn::new().put(&key(0), "taken back")).await.unwrap();
    writer.close().await.unwrap();
    assert!(reader.get(&key(0), ReadOpts::default()).await.unwrap().0.is_some());
    service.set(1, Some(Trouble::Refused));
    let mut health = reader.health();
    health.wait_for(|health| *health != coord_api::Health::Ok).await.unwrap();
    service.replace(&record_name(&service, 2), None);
    open(&service, 2).await.txn(Txn::new().put(&key(0), "kept")).await.unwrap();
    service.set(1, None);
    let read = reader.get(&key(0), ReadOpts::default()).await;
    assert_eq!(read.unwrap_err().kind, ErrorKind::ClusterReplaced);
}

/// No time limit of the handle ends, as on a machine that is suspended.
#[tokio::test]
async fn a_handle_ends_when_the_service_was_set_back_during_a_pause() {
    let (service, writer) = start().await;
    let driver = ServiceClient { service: service.clone(), number: 1 };
    let opts = OpenOpts { detect: Duration::from_secs(60), ..OpenOpts::default() };
    let reader = backend_log::open(Arc::new(driver), "pool".into(), &opts).await.unwrap();
    writer.txn(Txn::new().put(&key(0), "taken back")).await.unwrap();
    writer.close().await.unwrap();
    assert!(reader.get(&key(0), ReadOpts::default()).await.unwrap().0.is_some());
    service.set(1, Some(Trouble::Silent));
    service.replace(&record_name(&service, 2), None);
    open(&service, 2).await.txn(Txn::new().put(&key(0), "kept")).await.unwrap();
    tokio::time::sleep(Duration::from_millis(4200)).await;
    service.set(1, None);
    let read = reader.get(&key(0), ReadOpts::default()).await;
    assert_eq!(read.unwrap_err().kind, ErrorKind::ClusterReplaced);
}

#[tokio::test]
async fn a_record_that_is_being_healed_is_waited_for() {
    let (service, _writer) = start().await;
    let name = record_name(&service, 1);
    let content = service.replace(&name, Some(Default::default()));
    let healing = async {
        tokio::time::sleep(Duration::from_millis(300)).await;
        service.replace(&name, content);
    };
    tokio::join!(open(&service, 1), healing);
}

#[tokio::test]
async fn a_handle_goes_on_while_an_old_record_cannot_be_read() {
    let (service, writer) = start().await;
    service.set(0, Some(Trouble::Refused));
    let mut health = writer.health();
    health.wait_for(|health| *health != coord_api::Health::Ok).await.unwrap();
    service.replace(&record_name(&service, 1), Some(Default::default()));
    service.set(0, None);
    writer.txn(Txn::new().put(&key(0), "v")).await.unwrap();
}
