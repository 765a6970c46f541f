//! What a node answers over HTTP, without a socket.

use crate::members::{create, done, formed, simple};
use crate::pool::Pool;
use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::{Request, StatusCode};
use coord_api::CoordinatorExt;
use futures_util::StreamExt;
use glusterd_core::host::{Dirs, Host, RealHost};
use glusterd_core::http::{AccessRules, HttpContext, LookGate, router};
use glusterd_core::serve::{CommandLog, Commands};
use parking_lot::Mutex;
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;
use std::time::Duration;
use tower::ServiceExt;

const START: u32 = 8;
const ANSWER_BYTES_MAX: usize = 64 << 20;

/// What became of commands, in their order.
#[derive(Debug, Default)]
pub struct WrittenCommands(Mutex<Vec<String>>);

impl CommandLog for WrittenCommands {
    fn record(&self, command: &str, outcome: Result<&str, &str>) {
        self.0.lock().push(format!("{command}: {outcome:?}"));
    }
}

/// As the daemon serves it on loopback. The file of tokens is the fake machine's.
pub fn served(pool: &Pool, at: usize) -> Router {
    let looks = LookGate::new(LookGate::TURNS);
    served_in_turns(pool, at, &looks, Arc::default())
}

fn served_in_turns(
    pool: &Pool,
    at: usize,
    looks: &Arc<LookGate>,
    log: Arc<WrittenCommands>,
) -> Router {
    let (host, token_file) = (pool.nodes[at].machine.clone(), Some("/tokens".into()));
    served_by_rules(pool, at, looks, log, AccessRules { host, token_file, is_local: true })
}

fn served_by_rules(
    pool: &Pool,
    at: usize,
    looks: &Arc<LookGate>,
    log: Arc<WrittenCommands>,
    rules: AccessRules,
) -> Router {
    let parts = pool.parts(at);
    let commands = Arc::new(Commands::new(parts.engine.clone(), log));
    let context = HttpContext {
        store: parts.store.clone(),
        supervisor: parts.supervisor.clone(),
        sampler: parts.sampler.clone(),
        health: parts.health.clone(),
        trouble: Arc::new(|| None),
        commands,
        looks: looks.clone(),
        awaited: Arc::default(),
    };
    router(context, rules)
}

pub fn ask(pool: &Pool, router: &Router, request: Request<Body>) -> (StatusCode, String) {
    pool.wait(async {
        let answer = router.clone().oneshot(request).await.unwrap();
        let status = answer.status();
        let bytes = to_bytes(answer.into_body(), ANSWER_BYTES_MAX).await.unwrap();
        (status, String::from_utf8(bytes.to_vec()).unwrap())
    })
}

pub fn get(pool: &Pool, router: &Router, path: &str) -> (StatusCode, String) {
    ask(pool, router, Request::get(path).body(Body::empty()).unwrap())
}

pub fn with_tokens(pool: &Pool, at: usize) {
    let tokens = "read r 11111111111111111111\nchange c 22222222222222222222\n";
    pool.wait(pool.nodes[at].machine.write("/tokens", tokens.as_bytes())).unwrap();
}

#[test]
fn a_scrape_shows_volumes_bricks_members_and_commands() {
    let pool = formed(3, 62);
    with_tokens(&pool, 0);
    let router = served(&pool, 0);
    done(create(&pool, 0, "v"));
    done(simple(&pool, 1, START, "v"));
    pool.settle();
    let scrape = || get(&pool, &router, "/metrics").1;
    pool.until("the bricks are sampled", |_| {
        scrape().contains("gluster_brick_capacity_free_bytes{")
    });
    let text = scrape();
    let has = |line: &str| assert!(text.lines().any(|known| known == line), "{line} in\n{text}");
    has("gluster_volume_total_count 1");
    has("gluster_volume_up{volume=\"v\"} 1");
    has("gluster_volume_brick_count{volume=\"v\"} 3");
    has(
        "gluster_brick_capacity_free_bytes{host=\"h1\",id=\"v-client-0\",brick_path=\"/bricks/v\",\
         volume=\"v\",subvolume=\"v-replicate-0\"} 1073741824",
    );
    has("gluster_volume_heal_count{volume=\"v\",brick_path=\"/bricks/v\",host=\"h1\"} 0");
    has("glusterd_coordination_up 1");
    assert_eq!(text.matches("gluster_peer_connected{").count(), 2);
    assert!(text.contains("gluster_brick_up{volume=\"v\",hostname=\"h1\""), "{text}");
    assert!(text.ends_with("# EOF\n"));
    // Every figure is named once, and has no row twice.
    let mut rows: Vec<&str> =
        text.lines().filter_map(|line| line.rsplit_once(' ')).map(|r| r.0).collect();
    let count = rows.len();
    rows.sort_unstable();
    rows.dedup();
    assert_eq!(rows.len(), count);
}

/// The listener is for whoever looks: a file of tokens that cannot be read lets nobody in.
#[test]
fn nobody_reads_with_a_wrong_token() {
    let pool = Pool::new(1, 63);
    let router = served(&pool, 0);
    assert_eq!(get(&pool, &router, "/metrics").0, StatusCode::SERVICE_UNAVAILABLE);
    with_tokens(&pool, 0);
    let with = |token: &str| {
        let request = Request::get("/metrics").header("authorization", format!("Bearer {token}"));
        ask(&pool, &router, request.body(Body::empty()).unwrap()).0
    };
    assert_eq!(get(&pool, &router, "/metrics").0, StatusCode::OK);
    assert_eq!(with("11111111111111111111"), StatusCode::OK);
    assert_eq!(with("11111111111111111112"), StatusCode::UNAUTHORIZED);
    assert_eq!(get(&pool, &router, "/healthz"), (StatusCode::OK, "ok\n".to_owned()));
}

#[test]
fn pages_of_other_sites_are_kept_out() {
    let pool = Pool::new(1, 165);
    with_tokens(&pool, 0);
    let router = served(&pool, 0);
    let from = |site: &str| {
        let request = Request::get("/api/v1/volumes").header("sec-fetch-site", site);
        ask(&pool, &router, request.body(Body::empty()).unwrap()).0
    };
    assert_eq!(["none", "same-origin"].map(from), [StatusCode::OK; 2]);
    assert_eq!(from("cross-site"), StatusCode::FORBIDDEN);
}

/// As `gluster peer probe` of a member, which says that there was nothing to do.
#[test]
fn a_member_can_be_probed_again() {
    let pool = formed(2, 167);
    with_tokens(&pool, 0);
    let (looks, log) = (LookGate::new(LookGate::TURNS), Arc::<WrittenCommands>::default());
    let router = served_in_turns(&pool, 0, &looks, log.clone());
    for host in ["h2", "h1"] {
        let request = Request::post("/api/v1/nodes")
            .header("authorization", "Bearer 22222222222222222222")
            .header("content-type", "application/json");
        let body = Body::from(format!(r#"{{"host": "{host}"}}"#));
        let (status, text) = ask(&pool, &router, request.body(body).unwrap());
        assert_eq!(status, StatusCode::OK, "{text}");
    }
    let want = [
        r#"peer probe h2: Ok("Host h2 port 24007 already in peer list")"#,
        r#"peer probe h1: Ok("Probe on localhost not needed")"#,
    ];
    assert_eq!(*log.0.lock(), want);
}

/// Whoever asks and hangs up leaves nothing behind that waits for a turn.
#[test]
fn a_look_ends_with_its_caller() {
    let pool = Pool::new(1, 166);
    with_tokens(&pool, 0);
    let looks = LookGate::new(0);
    let router = served_in_turns(&pool, 0, &looks, Arc::default());
    let before = Arc::strong_count(&looks);
    pool.wait(async {
        for _ in 0..20 {
            let request = Request::get("/api/v1/history").body(Body::empty()).unwrap();
            let asked = router.clone().oneshot(request);
            let answer = tokio::time::timeout(Duration::from_millis(20), asked).await;
            assert!(answer.is_err(), "there is no turn");
        }
    });
    assert_eq!(Arc::strong_count(&looks), before);
}

/// The other node would work on all of them at once.
#[test]
fn who_hangs_up_gets_no_turn_before_other_nodes_have_answered() {
    let pool = formed(3, 169);
    with_tokens(&pool, 0);
    done(create(&pool, 0, "v"));
    done(simple(&pool, 0, START, "v"));
    pool.settle();
    let router = served(&pool, 0);
    let revision = || pool.wait(pool.parts(0).store.coordinator().barrier(None)).unwrap().0;
    pool.mem.delay(pool.nodes[1].client, Duration::from_secs(3));
    let before = revision();
    pool.wait(async {
        for _ in 0..40 {
            let request = Request::get("/api/v1/volumes/v/status").body(Body::empty()).unwrap();
            let asked = router.clone().oneshot(request);
            assert!(tokio::time::timeout(Duration::from_millis(20), asked).await.is_err());
        }
    });
    let written = revision() - before;
    assert!(written < 10, "{written}");
}

/// Everybody on the machine may look, and nobody may keep an operator from it.
#[test]
fn a_flood_of_looks_holds_up_nobody_else() {
    let pool = formed(3, 167);
    with_tokens(&pool, 0);
    done(create(&pool, 0, "v"));
    done(simple(&pool, 0, START, "v"));
    pool.settle();
    let router = served(&pool, 0);
    let ask = |path: &str, token: Option<&str>| {
        let mut request = Request::get(format!("/api/v1/{path}"));
        if let Some(token) = token {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        router.clone().oneshot(request.body(Body::empty()).unwrap())
    };
    pool.wait(async {
        let mut idle = Vec::new();
        for _ in 0..64 {
            let watching = ask("watch", None).await.unwrap();
            assert_eq!(watching.status(), StatusCode::OK);
            idle.push(watching);
        }
        for _ in 0..100 {
            let router = router.clone();
            tokio::spawn(async move {
                loop {
                    let request = Request::get("/api/v1/volumes/v/status").body(Body::empty());
                    router.clone().oneshot(request.unwrap()).await.unwrap();
                }
            });
        }
        let operator = Some("11111111111111111111");
        let asked = async {
            for path in ["watch", "volumes/v/status"] {
                let answer = ask(path, operator).await.unwrap();
                assert_eq!(answer.status(), StatusCode::OK, "{path}");
                let told = answer.into_body().into_data_stream().next().await.unwrap().unwrap();
                assert!(!told.is_empty(), "{path}");
            }
        };
        tokio::time::timeout(Duration::from_secs(5), asked).await.expect("an answer in time");
    });
}

/// A token that may change things is as good as root.
#[test]
fn tokens_that_others_can_read_or_write_change_nothing() {
    let pool = Pool::new(1, 168);
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("tokens");
    std::fs::write(&file, "change c 22222222222222222222\n").unwrap();
    let host = Arc::new(RealHost::new(Dirs::default()));
    let rules = AccessRules { host, token_file: Some(file.clone()), is_local: true };
    let router = served_by_rules(&pool, 0, &LookGate::new(LookGate::TURNS), Arc::default(), rules);
    let check = |mode: u32, owner: u32, want: StatusCode| {
        std::os::unix::fs::chown(&file, Some(owner), None).unwrap();
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(mode)).unwrap();
        let request = Request::patch("/api/v1/volumes/all/options")
            .header("authorization", "Bearer 22222222222222222222")
            .header("content-type", "application/json");
        let (status, text) = ask(&pool, &router, request.body(Body::from("{}")).unwrap());
        assert_eq!(status, want, "{mode:o} of {owner}: {text}");
    };
    check(0o600, 0, StatusCode::OK);
    check(0o640, 0, StatusCode::FORBIDDEN);
    check(0o620, 0, StatusCode::FORBIDDEN);
    check(0o600, 65534, StatusCode::FORBIDDEN);
}

#[test]
fn a_watch_ends_when_its_token_is_taken_back() {
    let pool = formed(3, 169);
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("tokens");
    std::fs::write(&file, "read r 22222222222222222222\n").unwrap();
    let host = Arc::new(RealHost::new(Dirs::default()));
    let rules = AccessRules { host, token_file: Some(file.clone()), is_local: false };
    let router = served_by_rules(&pool, 0, &LookGate::new(LookGate::TURNS), Arc::default(), rules);
    let request =
        Request::get("/api/v1/watch").header("authorization", "Bearer 22222222222222222222");
    let answer = pool.wait(router.oneshot(request.body(Body::empty()).unwrap()));
    let mut events = answer.unwrap().into_body().into_data_stream();
    assert!(pool.wait(events.next()).is_some());
    std::fs::write(&file, "read other 33333333333333333333\n").unwrap();
    done(create(&pool, 0, "w"));
    assert!(pool.wait(events.next()).is_none());
}

/// Whoever was away for a moment hears what has changed meanwhile, and nothing if nothing has.
#[test]
fn a_watch_goes_on_from_the_event_heard_last() {
    let pool = Pool::new(1, 167);
    with_tokens(&pool, 0);
    let router = served(&pool, 0);
    let next = |heard: &str| {
        let request = Request::get("/api/v1/watch").header("last-event-id", heard);
        pool.wait(async {
            let answer = router.clone().oneshot(request.body(Body::empty()).unwrap()).await;
            let mut events = answer.unwrap().into_body().into_data_stream();
            let event = tokio::time::timeout(Duration::from_millis(300), events.next()).await;
            event.ok().map(|event| String::from_utf8(event.unwrap().unwrap().to_vec()).unwrap())
        })
    };
    let id =
        |event: &str| event.lines().find_map(|line| line.strip_prefix("id: ")).unwrap().to_owned();
    let mut heard = id(&next("").unwrap());
    // Somebody looks at the pool for the first time meanwhile.
    while let Some(event) = next(&heard) {
        heard = id(&event);
    }
    let set = [
        ("volname", "all"),
        ("key1", "cluster.server-quorum-ratio"),
        ("value1", "52%"),
        ("count", "1"),
    ];
    done(pool.begin(0, 12, &set));
    let missed = next(&heard).expect("there is a change");
    assert!(missed.contains(r#""complete":true"#), "{missed}");
}

/// Every query of the Grafana board and of the alert rules.
fn queries() -> Vec<String> {
    fn collect(value: &serde_json::Value, found: &mut Vec<String>) {
        match value {
            serde_json::Value::Object(fields) => {
                let named = ["expr", "query"].iter().filter_map(|key| fields.get(*key)?.as_str());
                found.extend(named.map(str::to_owned));
                fields.values().for_each(|value| collect(value, found));
            }
            serde_json::Value::Array(values) => {
                values.iter().for_each(|value| collect(value, found));
            }
            _ => {}
        }
    }
    let board = include_str!("../../../packaging/grafana/gluster.json");
    let alerts = include_str!("../../../packaging/prometheus/alerts.yml");
    let mut found = Vec::new();
    collect(&serde_json::from_str(board).unwrap(), &mut found);
    let rules = alerts.lines().filter_map(|line| line.trim().strip_prefix("expr: "));
    found.extend(rules.map(str::to_owned));
    found
}

#[test]
fn board_and_alerts_ask_for_figures_that_there_are() {
    let pool = formed(3, 65);
    with_tokens(&pool, 0);
    done(create(&pool, 0, "v"));
    let router = served(&pool, 0);
    // Commands are counted once there are any.
    assert_eq!(get(&pool, &router, "/api/v1/volumes/v/trend").0, StatusCode::OK);
    let text = get(&pool, &router, "/metrics").1;
    let figures: Vec<(&str, &str)> =
        text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' ')).collect();
    let is_known = |name: &str| {
        figures.iter().any(|(known, kind)| {
            let ends = match *kind {
                "counter" => &["_total"][..],
                "histogram" => &["_bucket", "_sum", "_count"],
                _ => &[""],
            };
            ends.iter().any(|end| name.strip_suffix(end) == Some(*known))
        })
    };
    let queries = queries();
    assert!(queries.len() > 15, "{queries:?}");
    for query in queries {
        let words = query.split(|sign: char| !sign.is_ascii_alphanumeric() && sign != '_');
        for name in words.filter(|word| word.starts_with("gluster") && word.contains('_')) {
            assert!(is_known(name), "{name} of {query} is not in\n{text}");
        }
    }
}

#[test]
fn a_volume_by_wish_lies_in_different_zones() {
    let pool = formed(3, 66);
    with_tokens(&pool, 0);
    // By which others know the first node.
    for address in pool.nodes[0].machine.own_addresses().unwrap() {
        pool.nodes[0].machine.add_local(&address.to_string());
    }
    let router = served(&pool, 0);
    let make = |body: &str| {
        let request = Request::post("/api/v1/volumes")
            .header("authorization", "Bearer 22222222222222222222")
            .header("content-type", "application/json");
        ask(&pool, &router, request.body(Body::from(body.to_owned())).unwrap())
    };
    let (status, text) = make(r#"{"name": "w", "size": 6e8, "replica": 2}"#);
    assert_eq!(status, StatusCode::OK, "{text}");
    pool.settle();
    let volume = pool.view(1).volumes["w"].clone();
    assert_eq!((volume.bricks.len(), volume.layout.leaf()), (2, 2));
    assert!(volume.bricks.iter().any(|brick| brick.host == "h3"), "{text}");
    assert!(volume.bricks[0].path.starts_with("/bricks/w-"), "{text}");
    let refused = |body: &str, part: &str| {
        let (status, text) = make(body);
        assert!(status == StatusCode::CONFLICT && text.contains(part), "{status} {text}");
    };
    refused(r#"{"name": "x", "size": 1e15, "replica": 2}"#, "no room for 2 copies");
    refused(r#"{"name": "x", "size": 1, "replica": 2, "zone": "z1"}"#, "as many nodes");
    refused(r#"{"name": "x", "size": 1, "zone": "z9"}"#, "the zones z0, z1");
    refused(r#"{"name": "x", "size": 1, "bricks": ["h1:/bricks/x"]}"#, "alone");
    refused(r#"{"name": "x"}"#, "or a size");
    assert!(pool.view(0).volume("x").is_none());
    pool.until("the trend is told", |pool| {
        get(pool, &router, "/api/v1/volumes/w/trend").1.contains(r#""brick":"h3:/bricks/w-"#)
    });
}

/// Beside one another, scrapes and changes do not wait for each other.
#[test]
fn scrapes_go_on_while_everything_is_held() {
    let pool = Pool::new(1, 64);
    with_tokens(&pool, 0);
    let router = served(&pool, 0);
    pool.nodes[0].machine.hold(true);
    pool.cut(0);
    let begun = std::time::Instant::now();
    for _ in 0..100 {
        assert_eq!(get(&pool, &router, "/metrics").0, StatusCode::OK);
    }
    assert!(begun.elapsed() < Duration::from_secs(10), "{:?}", begun.elapsed());
    pool.heal();
}

/// Those that 'volume reset' does not take as well; what cannot be done is known before anything is.
#[test]
fn options_are_taken_away_and_brought_back() {
    let pool = Pool::new(1, 65);
    with_tokens(&pool, 0);
    let router = served(&pool, 0);
    let brick = [("volname", "v"), ("count", "1"), ("type", "0"), ("transport", "tcp")];
    let brick = [&brick[..], &[("bricks", " h1:/bricks/v "), ("force", "0")]].concat();
    done(pool.begin(0, 4, &brick));
    let change = |method: &str, path: &str, body: &str| {
        let request = Request::builder().method(method).uri(format!("/api/v1/{path}"));
        let request = request.header("authorization", "Bearer 22222222222222222222");
        let request = request.header("content-type", "application/json");
        ask(&pool, &router, request.body(Body::from(body.to_owned())).unwrap())
    };
    let set = |body: &str| change("PATCH", "volumes/v/options", body).0;
    let value = |key: &str| pool.view(0).volume("v").unwrap().options.value(key).map(str::to_owned);
    let undo = || {
        let history = get(&pool, &router, "/api/v1/history").1;
        let history: serde_json::Value = serde_json::from_str(&history).unwrap();
        let (status, text) =
            change("POST", &format!("history/{}/undo?yes=true", history[0]["revision"]), "");
        assert_eq!(status, StatusCode::OK, "{text}");
    };
    assert_eq!(set(r#"{"user.snapshots": "hourly=2", "user.mark": "1"}"#), StatusCode::OK);
    let refused = r#"{"performance.read-ahead": "off", "user.mark": null}"#;
    assert_eq!((set(refused), value("performance.read-ahead")), (StatusCode::CONFLICT, None));
    assert_eq!(set(r#"{"user.snapshots": null}"#), StatusCode::OK);
    assert_eq!(value("user.snapshots").as_deref(), Some("off"));
    undo();
    assert_eq!(value("user.snapshots").as_deref(), Some("hourly=2"));

    let limit = [("type", "8"), ("config-command", "1"), ("snap-max-hard-limit", "100")];
    pool.run(0, 39, &limit).unwrap();
    undo();
    assert_eq!(pool.view(0).global.options.value("snap-max-hard-limit"), Some("256"));
}
