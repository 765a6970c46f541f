//! What operators see and ask on real nodes: findings that go with the remedy that they name, figures, the
//! history and the way back, the API, and a node that takes a dead one's place.

use super::documents::repository;
use super::field::{Backend, Field, Plan, SETTLE};
use super::former_bricks::{must, with_mounted_in};
use super::sandbox::{Done, Kind, Sandbox, assert_within};
use super::service::own_settings;
use serde_json::Value;
use std::time::Duration;

pub const TOKEN: &str = "c0ffee0123456789c0ffee0123456789";

/// One request by Python, which the sandbox has: `METHOD PATH [BODY]`. Prints status and answer.
const ASK: &str = r#"
import ssl, sys, urllib.request
base, token, method, path = sys.argv[1:5]
headers = {"Authorization": "Bearer " + token} if token else {}
body = sys.argv[5].encode() if len(sys.argv) > 5 else None
if body: headers["Content-Type"] = "application/json"
trust = ssl.create_default_context(cafile="/run/tls/http.pem") if base.startswith("https") else None
request = urllib.request.Request(base + path, data=body, headers=headers, method=method)
try:
    answer = urllib.request.urlopen(request, timeout=100, context=trust)
except urllib.error.HTTPError as error:
    answer = error
print(answer.status)
print(answer.read().decode(), end="")
"#;

fn ask_at(machine: &Sandbox, base: &str, token: &str, words: &[&str]) -> (u16, String) {
    let script = machine.path("/run/ask.py");
    if !script.exists() {
        std::fs::write(&script, ASK).unwrap();
    }
    let done = machine.exec(&[&["python3", "/run/ask.py", base, token], words].concat());
    assert_eq!(done.exit, 0, "{words:?}: {done:?}");
    let (status, text) = done.out.split_once('\n').unwrap();
    (status.parse().unwrap(), text.to_owned())
}

pub fn ask(machine: &Sandbox, token: &str, words: &[&str]) -> (u16, String) {
    ask_at(machine, "http://127.0.0.1:24010", token, words)
}

/// A call below `/api/v1` that has to succeed; `Value::Null` stands for no body.
pub fn call(machine: &Sandbox, method: &str, path: &str, body: &Value) -> Value {
    let (path, text) = (format!("/api/v1/{path}"), body.to_string());
    let words = [method, &path, &text];
    let (status, answer) = ask(machine, TOKEN, &words[..if body.is_null() { 2 } else { 3 }]);
    assert_eq!(status, 200, "{words:?}: {answer}\n{}", machine.log_tail());
    serde_json::from_str(&answer).unwrap()
}

/// Waits until `/metrics` has a row that begins with `row` and has a value above 0.
pub fn measures(machine: &Sandbox, row: &str) {
    machine.until(row, SETTLE, |machine| {
        let (_, text) = ask(machine, "", &["GET", "/metrics"]);
        text.lines().any(|line| line.starts_with(row) && !line.ends_with(" 0"))
    });
}

/// A daemon with a token that may change, and one that may read.
pub fn with_tokens() -> Sandbox {
    let sandbox = own_settings();
    start_with_tokens(&sandbox);
    sandbox
}

/// The machine needs an `/etc/glusterfs` of its own.
pub fn start_with_tokens(sandbox: &Sandbox) {
    let settings = format!(
        "printf 'change alice {TOKEN}\\nread bob {TOKEN}b\\n' > /etc/glusterfs/http.tokens; \
         chmod 600 /etc/glusterfs/http.tokens; printf '[http]\\ntoken_file = \"/etc/glusterfs/http.tokens\"\\n' > /etc/glusterfs/glusterd.toml"
    );
    assert_eq!(sandbox.sh(&settings).exit, 0);
    sandbox.start();
}

fn health(machine: &Sandbox) -> Done {
    machine.sh("glusterd health")
}

/// `glusterd health` names these findings and no others; the exit status is that of the worst.
pub fn finds(machine: &Sandbox, codes: &[&str], exit: i32) {
    let mut last = String::new();
    machine.until(&format!("{codes:?}"), SETTLE, |machine| {
        let told = health(machine);
        // For whoever reads of a failure.
        if told.out != last {
            println!("{}", told.out);
            last.clone_from(&told.out);
        }
        let found: Vec<&str> = told
            .out
            .lines()
            .filter_map(|line| line.split_once(", since ")?.0.split_once(' '))
            .map(|(_, code)| code)
            .collect();
        (found, told.exit) == (codes.to_vec(), exit)
    });
}

/// Nothing is found after `volume heal v`. One crawl may leave files: self-heal daemons that meet at a file both pass it
/// over, and so does one that has not reached a brick yet.
pub fn is_well_once_healed(machine: &Sandbox) {
    machine.until("everything is healed", SETTLE, |machine| {
        let is_begun = machine.gluster("volume heal v").exit == 0;
        std::thread::sleep(Duration::from_secs(1));
        is_begun && !health(machine).out.contains("heal-waits")
    });
    finds(machine, &[], 0);
}

#[test]
fn findings_go_with_the_remedy_that_they_name() {
    let sandbox = Sandbox::started(Kind::Ours);
    finds(&sandbox, &[], 0);
    // A disk of its own, so that it can be filled.
    let disk = "mkdir -p /srv/d && mount -t tmpfs -o size=16m,nr_inodes=2000 tmpfs /srv/d";
    assert_eq!(sandbox.sh(disk).exit, 0);
    sandbox.must("volume create v replica 2 node1:/srv/d/v node1:/srv/b/v force");
    sandbox.must("volume start v");
    finds(&sandbox, &[], 0);

    // A brick that has ended, and the files that it misses.
    assert_eq!(sandbox.sh("mount -t glusterfs node1:/v /mnt/m").exit, 0);
    sandbox.sh("kill -9 $(pgrep -f 'glusterfsd.*brick-name /srv/b/v')");
    finds(&sandbox, &["brick-down"], 2);
    let told = health(&sandbox).out;
    assert!(told.contains("'gluster volume start v force'"), "{told}");
    assert_eq!(sandbox.sh("for i in 1 2 3; do echo $i > /mnt/m/$i || exit 1; done").exit, 0);
    finds(&sandbox, &["brick-down", "heal-waits"], 2);
    sandbox.must("volume start v force");
    // The self-heal daemon finds the brick again within seconds.
    is_well_once_healed(&sandbox);

    // A full disk, of data and of files. What GlusterFS needs of it differs.
    let fill = "mkdir /srv/d/few; few() { df --output=itotal,iused /srv/d | awk 'NR == 2 { print int($1 * 0.92) - $2 }'; }; \
                eval touch /srv/d/few/{1..$(few)}; dd if=/dev/zero of=/srv/d/fill bs=1M count=15";
    assert_eq!(sandbox.sh(fill).exit, 0);
    finds(&sandbox, &["disk-full", "inodes-few"], 1);
    sandbox.sh("rm -r /srv/d/fill /srv/d/few");
    finds(&sandbox, &[], 0);

    // An option that puts files at risk.
    sandbox.must("volume set v cluster.ensure-durability off");
    finds(&sandbox, &["option-risky"], 1);
    let told = health(&sandbox).out;
    let remedy = "volume reset v cluster.ensure-durability";
    assert!(told.contains(&format!("'gluster {remedy}'")), "{told}");
    sandbox.must(remedy);
    finds(&sandbox, &[], 0);

    // A daemon beside the bricks.
    sandbox.sh("kill -9 $(pgrep -f 'process-name glustershd')");
    finds(&sandbox, &["service-down"], 1);
    sandbox.must("volume start v force");
    finds(&sandbox, &[], 0);
    sandbox.sh("umount /mnt/m");
}

/// Two nodes and their one master, which goes for a while.
#[test]
fn a_pool_of_two_is_told_what_it_lacks() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 2);
    [1, 2].into_iter().for_each(|node| finds(field.node(node), &["no-third-voter"], 0));
    field.kill(1);
    finds(field.node(2), &["coordination-away", "no-third-voter"], 2);
    field.start(1);
    finds(field.node(2), &["no-third-voter"], 0);
    field.must(1, "peer probe node3");
    [1, 2, 3].into_iter().for_each(|node| finds(field.node(node), &[], 0));
    field.await_masters();
    field.kill(3);
    finds(field.node(1), &["master-lost", "node-away"], 1);
    field.start(3);
    finds(field.node(1), &[], 0);
}

/// Files of a pool that was begun with an older release.
#[test]
fn an_op_version_that_lags_is_a_notice() {
    let sandbox = Sandbox::new(Kind::Ours);
    let uuid = "6f0d8f2e-0b1c-4a53-9c39-6d7a1c1f2b3a";
    let info = format!(
        "printf 'UUID={uuid}\noperating-version=90000\n' > /var/lib/glusterd/glusterd.info"
    );
    assert_eq!(sandbox.sh(&info).exit, 0);
    sandbox.start();
    finds(&sandbox, &["op-version-behind"], 0);
    assert!(health(&sandbox).out.contains("'gluster volume set all cluster.op-version 100000'"));
    sandbox.must("volume set all cluster.op-version 100000");
    finds(&sandbox, &[], 0);
}

#[test]
fn changes_are_remembered_and_taken_back() {
    let sandbox = with_tokens();
    sandbox.must("volume create v node1:/srv/b/v force");
    sandbox.must("volume set v user.mark one");
    let body = r#"{"user.mark": "two", "performance.read-ahead": "off"}"#;
    let set = ["PATCH", "/api/v1/volumes/v/options", body];
    assert_eq!(ask(&sandbox, "", &set).0, 401);
    assert_eq!(ask(&sandbox, &format!("{TOKEN}b"), &set).0, 403);
    // What every user can read is nobody's right to change anything.
    let mode = |mode: &str| sandbox.sh(&format!("chmod {mode} /etc/glusterfs/http.tokens"));
    mode("644");
    assert_eq!(ask(&sandbox, TOKEN, &set).0, 403);
    sandbox.until("the log names the remedy", SETTLE, |it| {
        it.read("/var/log/glusterfs/glusterd.log")
            .contains("'chmod 600 /etc/glusterfs/http.tokens'")
    });
    mode("600");
    let (status, text) = ask(&sandbox, TOKEN, &set);
    assert!(status == 200 && text.contains(r#""user.mark":"two""#), "{status} {text}");

    let shown = sandbox.sh("glusterd history v").out;
    let first = shown.lines().next().unwrap();
    assert!(first.contains("alice from 127.0.0.1:") && first.contains("volume set v"), "{shown}");
    assert!(shown.contains("v: user.mark: one -> two\n"), "{shown}");
    assert!(shown.contains("root on") && shown.contains("v: volume: (nothing) -> "), "{shown}");

    let revision = first.split(' ').next().unwrap();
    let plan = sandbox.sh(&format!("glusterd undo {revision}"));
    let way =
        ["gluster volume reset v performance.read-ahead", "gluster volume set v user.mark one"];
    assert!(plan.exit == 0 && way.iter().all(|one| plan.out.contains(one)), "{plan:?}");
    assert!(sandbox.must("volume info v").contains("user.mark: two"), "nothing is done yet");
    assert_eq!(sandbox.sh(&format!("glusterd undo {revision} --yes")).exit, 0);
    let info = sandbox.must("volume info v");
    assert!(info.contains("user.mark: one") && !info.contains("read-ahead: off"), "{info}");
    let again = sandbox.sh(&format!("glusterd undo {revision}"));
    assert!(again.exit == 1 && again.err.contains("changed again since"), "{again:?}");
    // What has run may hold files.
    sandbox.must("volume start v");
    let created = shown.lines().rfind(|line| line.contains("volume create")).unwrap();
    let refused =
        sandbox.sh(&format!("glusterd undo {} --yes", created.split(' ').next().unwrap()));
    assert!(refused.exit == 1 && refused.err.contains("may hold files"), "{refused:?}");
}

#[test]
fn the_api_does_what_the_command_does() {
    let sandbox = with_tokens();
    let create = |name: &str| {
        let body =
            format!(r#"{{"name": "{name}", "bricks": ["node1:/srv/b/{name}"], "force": true}}"#);
        ask(&sandbox, TOKEN, &["POST", "/api/v1/volumes", &body])
    };
    assert_eq!(create("v").0, 200);
    let (status, text) = create("v");
    assert!(status == 409 && text.contains("Volume v already exists"), "{status} {text}");
    assert_eq!(ask(&sandbox, TOKEN, &["POST", "/api/v1/volumes/v/start"]).0, 200);
    assert!(sandbox.must("volume info v").contains("Status: Started"));
    let (_, bricks) = ask(&sandbox, "", &["GET", "/api/v1/volumes/v/status"]);
    assert!(bricks.contains(r#""online":true"#) && !bricks.contains(r#""total":null"#), "{bricks}");
    assert_eq!(ask(&sandbox, TOKEN, &["DELETE", "/api/v1/volumes/v"]).0, 409);
    assert_eq!(ask(&sandbox, TOKEN, &["POST", "/api/v1/volumes/v/stop"]).0, 200);
    assert_eq!(ask(&sandbox, TOKEN, &["DELETE", "/api/v1/volumes/v"]).0, 204);
    assert_eq!(sandbox.must("volume list"), "");
    assert_eq!(ask(&sandbox, "", &["GET", "/api/v1/volumes/v"]).0, 404);
    let (status, page) = ask(&sandbox, "", &["GET", "/"]);
    assert!(status == 200 && page.contains("<title>Gluster pool</title>"), "{page}");
    let (_, document) = ask(&sandbox, "", &["GET", "/api/v1/openapi.json"]);
    assert!(document.contains(r#""openapi":"3.1"#), "{document}");
}

/// A real Prometheus takes the figures, and the rules of the package tell it of a brick that is down.
#[test]
fn prometheus_hears_of_a_dead_brick() {
    let sandbox = Sandbox::started(Kind::Ours);
    let alerts = repository().join("packaging/prometheus/alerts.yml");
    let settings = format!(
        "global: {{scrape_interval: 1s, evaluation_interval: 1s}}\nrule_files: [{}]\nscrape_configs:\n\
         - {{job_name: gluster, static_configs: [{{targets: ['localhost:24010']}}]}}\n",
        alerts.display()
    );
    std::fs::write(sandbox.path("/run/prometheus.yml"), settings).unwrap();
    let checked = sandbox.sh("promtool check config /run/prometheus.yml");
    assert_eq!(checked.exit, 0, "{checked:?}");
    let cases = alerts.with_file_name("alerts-test.yml");
    let tested = sandbox.sh(&format!("promtool test rules {}", cases.display()));
    assert_eq!(tested.exit, 0, "{tested:?}");
    let server = "setsid prometheus --config.file=/run/prometheus.yml --storage.tsdb.path=/run/tsdb \
                  --web.listen-address=127.0.0.1:9090 > /run/prometheus.log 2>&1 &";
    sandbox.spawn(server).wait().unwrap();
    sandbox.until("it listens", SETTLE, |sandbox| {
        sandbox.sh("exec 3<> /dev/tcp/127.0.0.1/9090").exit == 0
    });
    let knows = |query: &str| {
        sandbox.until(query, SETTLE, |sandbox| {
            let path = format!("/api/v1/query?query={query}");
            let (_, text) = ask_at(sandbox, "http://127.0.0.1:9090", "", &["GET", &path]);
            text.contains(r#""metric":{"#)
        });
    };
    knows("up==1");
    sandbox.must("volume create v node1:/srv/b/v");
    sandbox.must("volume start v");
    knows("gluster_brick_up==1");
    sandbox.sh("kill -9 $(pgrep -x glusterfsd)");
    knows("ALERTS{alertname='GlusterError',code='brick-down',volume='v'}");
}

/// Any user of the machine can hold connections.
#[test]
fn idle_connections_keep_no_operator_out() {
    let sandbox = with_tokens();
    let hold = "import socket, time\nheld = []\nfor _ in range(400):\n    \
                to = socket.socket(); to.setblocking(False); to.connect_ex(('127.0.0.1', 24010)); held.append(to)\n\
                open('/run/held', 'w').write('all')\ntime.sleep(80)";
    assert_eq!(sandbox.sh("install -o nobody /dev/null /run/held").exit, 0);
    let mut holder = sandbox.spawn(&format!("runuser -u nobody -- python3 -c \"{hold}\""));
    sandbox
        .until("connections are held", SETTLE, |sandbox| sandbox.sh("[ -s /run/held ]").exit == 0);
    let begun = std::time::Instant::now();
    assert_eq!(ask(&sandbox, TOKEN, &["GET", "/api/v1/volumes"]).0, 200);
    assert_within(std::time::Duration::from_secs(10), begun.elapsed(), String::new);
    holder.kill().ok();
    holder.wait().ok();
}

#[test]
fn a_port_that_is_taken_stops_nothing() {
    let sandbox = Sandbox::new(Kind::Ours);
    let listener = "setsid python3 -m http.server --bind 127.0.0.1 24010 > /run/taken.log 2>&1 &";
    sandbox.spawn(listener).wait().unwrap();
    sandbox.until("a listener", SETTLE, |sandbox| {
        sandbox.sh("exec 3<> /dev/tcp/127.0.0.1/24010").exit == 0
    });
    sandbox.start();
    sandbox.must("volume create v node1:/srv/b/v force");
    finds(&sandbox, &[], 0);
    assert!(sandbox.read("/var/log/glusterfs/glusterd.log").contains("no HTTP for now"));
}

#[test]
fn others_reach_it_with_certificate_and_token_alone() {
    let field = Field::new(Plan::of(Backend::Local, 1));
    let node = field.node(1);
    let certificate = "mkdir -p /run/tls; cd /run/tls; openssl req -x509 -newkey rsa:2048 -nodes -days 20 \
                       -subj /CN=node1 -addext subjectAltName=DNS:node1 -keyout http.key -out http.pem";
    assert_eq!(node.sh(certificate).exit, 0);
    node.sh(&format!("umask 077; echo change alice {TOKEN} > /run/tls/tokens"));
    field.configure(
        1,
        "[http]\\nlisten = \"0.0.0.0:24010\"\\ntls_cert_file = \"/run/tls/http.pem\"\\n\
         tls_key_file = \"/run/tls/http.key\"\\ntoken_file = \"/run/tls/tokens\"\\n",
    );
    field.start(1);
    let client = &field.client;
    std::fs::create_dir_all(client.path("/run/tls")).unwrap();
    std::fs::copy(node.path("/run/tls/http.pem"), client.path("/run/tls/http.pem")).unwrap();
    let get = |token: &str| ask_at(client, "https://node1:24010", token, &["GET", "/metrics"]).0;
    assert_eq!((get(""), get("x"), get(TOKEN)), (401, 401, 200));
    // It is valid for twenty days, and a longer one is taken without a restart.
    finds(node, &["certificate-ends"], 1);
    let renew = certificate.replace("-days 20", "-days 90");
    assert_eq!(node.sh(&renew.replace("http.key", "misplaced.key")).exit, 0);
    finds(node, &["certificate-unusable"], 2);
    assert_eq!(node.sh(&renew).exit, 0);
    finds(node, &[], 0);
}

/// A machine is gone for good: one command until everything has its copies again.
#[test]
fn a_node_takes_a_dead_ones_place() {
    let field = Field::pool(Plan::of(Backend::Local, 4), 3);
    for volume in ["v", "w"] {
        field.must(1, &format!("volume create {volume} replica 3 node{{1,2,3}}:/srv/b/{volume}"));
        field.must(1, &format!("volume start {volume}"));
    }
    field.mount("v");
    assert_eq!(field.client.sh("mkdir /mnt/w && mount -t glusterfs node1:/w /mnt/w").exit, 0);
    assert_eq!(field.client.sh("for i in $(seq 50); do echo $i > /mnt/m/f$i; done").exit, 0);
    field.until("all copies are whole", SETTLE, |field| {
        field.gluster(1, "volume heal v info").out.matches("Number of entries: 0\n").count() == 3
    });
    field.cut_power(3);
    finds(field.node(1), &["node-away", "master-lost"], 2);
    // Both volumes have what the dead node lacks: neither is whole before it has another brick.
    let late =
        "for i in $(seq 10); do echo $i > /mnt/m/late$i && echo $i > /mnt/w/late$i || exit 1; done";
    assert_eq!(field.client.sh(late).exit, 0);
    let plan = field.node(1).sh("glusterd node replace node3 node4");
    assert!(plan.exit == 0 && plan.out.contains("peer detach node3 force"), "{plan:?}");
    let replace = "glusterd node replace node3 node4 --yes";
    // As if the new node's disk were not mounted yet.
    must(field.node(4), "mkdir /srv/b/v && mount --bind -o ro /usr/bin /srv/b/v");
    let refused = field.node(1).sh(replace);
    assert!(refused.exit != 0 && refused.err.contains("root partition"), "{refused:?}");
    assert!(field.node(1).sh(&format!("{replace} --force")).err.contains("Read-only file system"));
    must(field.node(4), "umount /srv/b/v && rmdir /srv/b/v");
    let mistyped = field.node(1).sh("glusterd node replace nod3 node4 --yes");
    assert!(mistyped.exit != 0 && mistyped.err.contains("is no member"), "{mistyped:?}");
    let own_name =
        field.node(1).sh("timeout 20 glusterd node replace node3 localhost --yes | tail -3");
    assert!(own_name.err.contains("No member is called localhost"), "{own_name:?}");
    let done = field.node(1).sh_within(SETTLE * 6, replace);
    assert!(done.exit == 0 && done.out.ends_with("node4 is in the place of node3\n"), "{done:?}");
    assert_eq!(field.node(4).sh("cat /srv/b/v/f* | wc -l").out, "50\n", "{done:?}");
    assert_eq!(field.node(4).sh("cat /srv/b/{v,w}/late* | wc -l").out, "20\n", "{done:?}");
    for volume in ["v", "w"] {
        let heal = field.must(2, &format!("volume heal {volume} info"));
        assert_eq!(heal.matches("Number of entries: 0\n").count(), 3, "{heal}");
    }
    assert!(!field.must(2, "pool list").contains("node3"));
    assert!(field.node(2).sh("glusterd node replace node3 node4").out.contains("nothing is left"));
    finds(field.node(2), &[], 0);
    // Its power comes back: nobody is served what it had.
    field.start(3);
    field.until("the node begins anew", SETTLE, |field| {
        field.gluster(3, "volume list").err == "No volumes present in cluster\n"
    });
    field.until("no brick", SETTLE, |field| field.node(3).sh("pgrep -x glusterfsd").exit == 1);
    assert_ne!(field.client.sh("mkdir /mnt/old && mount -t glusterfs node3:/v /mnt/old").exit, 0);
}

#[test]
fn a_node_takes_both_bricks_that_a_dead_one_had_of_a_dispersed_set() {
    let create = "volume create v disperse 6 redundancy 2 node{1,2,3}:/srv/b/{a,b} force";
    let field = with_mounted_in(Field::pool(Plan::of(Backend::Etcd, 4), 3), create);
    must(&field.client, "for i in $(seq 20); do echo $i > /mnt/m/f$i; done");
    field.cut_power(3);
    field.until("the node is away", SETTLE, |it| {
        it.node(1).sh("glusterd health").out.contains("node3 is away")
    });
    let done = field.node(1).sh_within(SETTLE * 6, "glusterd node replace node3 node4 --yes");
    assert!(done.exit == 0 && done.out.ends_with("node4 is in the place of node3\n"), "{done:?}");
    assert_eq!(field.node(4).sh("find /srv/b/{a,b}/f* -size +0 | wc -l").out, "40\n", "{done:?}");
}

/// Only the node of the good copy says what the new brick lacks.
#[test]
fn a_replacement_does_not_end_while_the_node_of_the_good_copy_is_away() {
    let field = Field::pool(Plan::of(Backend::Etcd, 4), 4);
    field.must(1, "volume create v replica 2 node{2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.must(1, "volume replace-brick v node3:/srv/b/v node4:/srv/b/v commit force");
    field.cut_power(2);
    field.until("the node is away", SETTLE, |it| {
        it.node(1).sh("glusterd health").out.contains("node2 is away")
    });
    // That nothing is to be healed counts after 40 seconds.
    let told =
        field.node(1).sh_within(SETTLE * 2, "timeout 50 glusterd node replace node3 node4 --yes");
    assert!(told.exit == 124 && told.out.contains("waiting: node2 is away"), "{told:?}");
    assert!(field.must(1, "pool list").contains("node3"));
}
