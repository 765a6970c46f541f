//! Certificates are made by openssl, as administrators and upstream's tests/ssl.rc make them.

use super::*;
use rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm, alg_id,
};
use std::process::Command;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

struct Folder(tempfile::TempDir);

impl Folder {
    fn new() -> Folder {
        Folder(tempfile::tempdir().unwrap())
    }

    fn path(&self) -> &Path {
        self.0.path()
    }

    fn openssl(&self, line: &str) {
        let done = Command::new("openssl").args(line.split(' ')).current_dir(self.path()).output();
        let done = done.expect("openssl is there");
        assert!(done.status.success(), "{line}: {}", String::from_utf8_lossy(&done.stderr));
    }

    /// Signed by itself, and its own bundle.
    fn alone(name: &str, days: i32) -> Folder {
        let folder = Folder::new();
        folder.openssl("genrsa -out glusterfs.key 2048");
        folder.openssl(&format!(
            "req -new -x509 -key glusterfs.key -subj /CN={name} -days {days} -out glusterfs.pem"
        ));
        folder.trust(&[&folder]);
        folder
    }

    /// Believes those of these folders.
    fn trust(&self, folders: &[&Folder]) {
        let certificate = |folder: &&Folder| {
            std::fs::read_to_string(folder.path().join("glusterfs.pem")).unwrap()
        };
        let bundle: String = folders.iter().map(certificate).collect();
        std::fs::write(self.path().join("glusterfs.ca"), bundle).unwrap();
    }

    /// As `signed`, without extensions: OpenSSL 3.0 makes a certificate of version 1.
    fn plainly_signed(name: &str, authority: &Folder) -> Folder {
        let folder = Folder::new();
        folder.openssl("genrsa -out glusterfs.key 2048");
        folder.openssl(&format!("req -new -key glusterfs.key -subj /CN={name} -out request"));
        let ca = authority.path().display();
        folder.openssl(&format!(
            "x509 -req -in request -CA {ca}/glusterfs.pem -CAkey {ca}/glusterfs.key \
             -CAcreateserial -days 2 -out glusterfs.pem"
        ));
        folder.trust(&[authority]);
        folder
    }

    /// With a key of its own and a certificate that `authority` signs.
    fn signed(name: &str, authority: &Folder, extensions: &str) -> Folder {
        let folder = Folder::new();
        folder.openssl("genrsa -out glusterfs.key 2048");
        folder.openssl(&format!("req -new -key glusterfs.key -subj /CN={name} -out request"));
        std::fs::write(folder.path().join("ext"), extensions).unwrap();
        let ca = authority.path().display();
        folder.openssl(&format!(
            "x509 -req -in request -CA {ca}/glusterfs.pem -CAkey {ca}/glusterfs.key \
             -CAcreateserial -days 2 -extfile ext -out glusterfs.pem"
        ));
        folder.trust(&[authority]);
        folder
    }

    fn load(&self) -> Tls {
        self.try_load(None).unwrap()
    }

    fn try_load(&self, revoked: Option<PathBuf>) -> Result<Tls, TlsError> {
        let files = CertificateFiles::in_folder(self.path());
        Tls::load(CertificateFiles { revoked, ..files.clone() }, files, 1)
    }
}

/// What the two ends make of each other; `Ok` if words get through both ways.
async fn meet(listener: &Tls, dialer: &Tls) -> io::Result<()> {
    let (near, far) = tokio::io::duplex(1 << 16);
    let listening = async {
        let mut stream = listener.accept(near).await?;
        let mut word = [0; 5];
        stream.read_exact(&mut word).await?;
        stream.write_all(&word).await?;
        stream.flush().await
    };
    let dialing = async {
        let mut stream = dialer.connect(far).await?;
        stream.write_all(b"hello").await?;
        stream.flush().await?;
        let mut word = [0; 5];
        stream.read_exact(&mut word).await?;
        assert_eq!(&word, b"hello");
        Ok(())
    };
    let (listened, dialed) = tokio::join!(listening, dialing);
    listened.and(dialed)
}

/// As upstream's tests have it: one certificate for all, which is its own authority.
#[tokio::test]
async fn one_certificate_for_all() {
    let tls = Folder::alone("Anyone", 2).load();
    meet(&tls, &tls).await.unwrap();
}

#[tokio::test]
async fn renewed_files_count_once_they_fit_together() {
    let (node, renewed) = (Folder::alone("old", 2), Folder::alone("new", 2));
    let (tls, knows_new) = (node.load(), renewed.load());
    let renew =
        |name: &str| std::fs::copy(renewed.path().join(name), node.path().join(name)).unwrap();
    let is_half_done = || {
        let [own, key] =
            ["glusterfs.pem", "glusterfs.key"].map(|it| read(&node.path().join(it)).unwrap());
        is_key_of_another(&own, &key)
    };
    renew("glusterfs.pem");
    assert!(is_half_done());
    meet(&tls, &tls).await.unwrap();
    meet(&tls, &knows_new).await.unwrap_err();
    renew("glusterfs.key");
    assert!(!is_half_done());
    renew("glusterfs.ca");
    meet(&tls, &knows_new).await.unwrap();
    meet(&knows_new, &tls).await.unwrap();
}

/// A certificate that was taken out of the bundle would be trusted until a restart.
#[tokio::test]
async fn files_that_could_not_be_opened_are_read_again() {
    // Other tests need their descriptors, so this one runs again in a process of its own.
    const ALONE: &str = "HAS_FEW_DESCRIPTORS";
    if std::env::var_os(ALONE).is_none() {
        let mut again = Command::new("prlimit");
        again.arg("--nofile=64").arg(std::env::current_exe().unwrap()).env(ALONE, "1");
        let done = again.arg("could_not_be_opened").output().unwrap();
        let said = String::from_utf8_lossy(&done.stdout);
        return assert!(said.contains("ok. 1 passed"), "{said}");
    }
    let (node, former) = (Folder::alone("node", 2), Folder::alone("former", 2));
    [&node, &former].iter().for_each(|folder| folder.trust(&[&node, &former]));
    let tls = node.load();
    meet(&tls, &former.load()).await.unwrap();
    node.trust(&[&node]);
    let all = Vec::from_iter(std::iter::from_fn(|| std::fs::File::open("/").ok()));
    tls.ends(UnixTime::now());
    drop(all);
    meet(&tls, &former.load()).await.unwrap_err();
}

/// As the documentation has it: each its own, and a bundle of all.
#[tokio::test]
async fn a_bundle_of_all() {
    let (a, b, stranger) =
        (Folder::alone("a", 2), Folder::alone("b", 2), Folder::alone("stranger", 2));
    for folder in [&a, &b] {
        folder.trust(&[&a, &b]);
    }
    meet(&a.load(), &b.load()).await.unwrap();
    stranger.trust(&[&a, &b, &stranger]);
    meet(&a.load(), &stranger.load()).await.unwrap_err();
    meet(&stranger.load(), &b.load()).await.unwrap_err();
    // Not the listener alone has to be believed.
    a.trust(&[&a, &b, &stranger]);
    stranger.trust(&[&stranger]);
    meet(&a.load(), &stranger.load()).await.unwrap_err();
}

#[tokio::test]
async fn an_authority_and_its_certificates() {
    let (authority, other) = (Folder::alone("ca", 2), Folder::alone("ca", 2));
    let (a, b) = (
        Folder::signed("a", &authority, "basicConstraints=CA:FALSE"),
        Folder::signed("b", &authority, "extendedKeyUsage=clientAuth,serverAuth"),
    );
    meet(&a.load(), &b.load()).await.unwrap();
    // Made for one end, a certificate serves both.
    for usage in ["clientAuth", "serverAuth"] {
        let one = Folder::signed("one", &authority, &format!("extendedKeyUsage={usage}")).load();
        meet(&one, &one).await.unwrap();
    }
    let mail = Folder::signed("mail", &authority, "extendedKeyUsage=emailProtection");
    meet(&a.load(), &mail.load()).await.unwrap_err();
    let stranger = Folder::signed("a", &other, "basicConstraints=CA:FALSE");
    stranger.trust(&[&authority]);
    meet(&a.load(), &stranger.load()).await.unwrap_err();
    // One of them is no authority for others, and a chain is no longer than it may be.
    let below = Folder::signed("below", &a, "basicConstraints=CA:FALSE");
    below.trust(&[&authority]);
    meet(&a.load(), &below.load()).await.unwrap_err();
}

/// Each kind of end behind up to two authorities that are not in the bundle. `openssl verify` says what OpenSSL takes; stock does not ask it for the purpose.
#[tokio::test]
async fn chains_count_as_they_do_for_openssl() {
    const AUTHORITY: &str = "basicConstraints=critical,CA:TRUE";
    let root = Folder::alone("root", 2);
    let first = Folder::signed("first", &root, AUTHORITY);
    let second = Folder::signed("second", &first, AUTHORITY);
    let last = Folder::signed("last", &root, &format!("{AUTHORITY},pathlen:0"));
    let beyond = Folder::signed("beyond", &last, AUTHORITY);
    let client = Folder::signed("client", &root, "basicConstraints=CA:FALSE");
    let old = Folder::plainly_signed("old", &root);
    let other = Folder::signed("first", &Folder::alone("root", 2), AUTHORITY);
    let ended = Folder::signed("ended", &root, AUTHORITY);
    let limited = |limit: &str| Folder::signed("limited", &root, &format!("{AUTHORITY}\n{limit}"));
    let (for_mail, unknown) =
        (limited("extendedKeyUsage=emailProtection"), limited("1.2.3.4=critical,ASN1:NULL"));
    let ca = root.path().display();
    ended.openssl(&format!(
        "x509 -req -in request -CA {ca}/glusterfs.pem -CAkey {ca}/glusterfs.key -days -1 -extfile ext -out glusterfs.pem"
    ));
    let chains: [(&[&Folder], usize, bool); 11] = [
        (&[], 1, true),
        (&[&first], 1, true),
        (&[&second, &first], 1, false),
        (&[&second, &first], 2, true),
        (&[&beyond, &last], 2, false),
        (&[&client], 1, false),
        (&[&old], 1, false),
        (&[&other], 1, false),
        (&[&ended], 1, false),
        (&[&for_mail], 1, false),
        (&[&unknown], 1, false),
    ];
    for (number, (between, depth, is_taken)) in chains.into_iter().enumerate() {
        let signer = between.first().unwrap_or(&&root).to_owned();
        for end in [
            Folder::signed("end", signer, "basicConstraints=CA:FALSE"),
            Folder::signed("end", signer, AUTHORITY),
            Folder::plainly_signed("end", signer),
        ] {
            let text =
                |it: &&Folder| std::fs::read_to_string(it.path().join("glusterfs.pem")).unwrap();
            let shown: String = [&end].iter().chain(between).map(text).collect();
            std::fs::write(end.path().join("glusterfs.pem"), shown).unwrap();
            end.trust(&[&root]);
            let line = format!(
                "verify -purpose sslclient -verify_depth {depth} -CAfile glusterfs.ca -untrusted glusterfs.pem glusterfs.pem"
            );
            let stock =
                Command::new("openssl").args(line.split(' ')).current_dir(end.path()).output();
            assert_eq!(stock.unwrap().status.success(), is_taken, "openssl, chain {number}");
            let files = CertificateFiles::in_folder(end.path());
            let tls = Tls::load(files.clone(), files, depth).unwrap();
            assert_eq!(meet(&tls, &tls).await.is_ok(), is_taken, "chain {number}");
            assert_eq!(tls.check_own_certificate().is_ok(), is_taken, "chain {number}");
        }
    }
}

/// Each site has the root and its own authority in the bundle, and no chain beside its certificate.
#[tokio::test]
async fn a_chain_is_completed_from_the_bundle() {
    let root = Folder::alone("root", 2);
    let [a, b] = ["a", "b"].map(|site| {
        let authority = Folder::signed(site, &root, "basicConstraints=critical,CA:TRUE");
        let node = Folder::signed("node", &authority, "basicConstraints=CA:FALSE");
        node.trust(&[&root, &authority]);
        (node.load(), node)
    });
    meet(&a.0, &b.0).await.unwrap();
}

/// The other node has the root alone, and the bundle has two issues of the node's authority.
#[tokio::test]
async fn the_authority_that_is_shown_follows_the_clock() {
    let root = Folder::alone("root", 9);
    let authority = Folder::signed("site", &root, "basicConstraints=critical,CA:TRUE");
    let [node, other] =
        [&authority, &root].map(|it| Folder::signed("node", it, "basicConstraints=CA:FALSE"));
    let ca = root.path().display();
    authority.openssl(&format!(
        "x509 -req -in request -CA {ca}/glusterfs.pem -CAkey {ca}/glusterfs.key -days 5 -extfile ext -out renewed"
    ));
    let files = [
        root.path().join("glusterfs.pem"),
        authority.path().join("glusterfs.pem"),
        authority.path().join("renewed"),
    ];
    let bundle = files.each_ref().map(|it| read(it).unwrap()).concat();
    std::fs::write(node.path().join("glusterfs.ca"), bundle).unwrap();
    let first_end = valid_until(&read(&files[1]).unwrap()).unwrap().cast_unsigned();
    for (before_s, want) in [(2 * REREAD_S, &files[1]), (REREAD_S / 2, &files[2])] {
        let now = UnixTime::since_unix_epoch(Duration::from_secs(first_end - before_s));
        let (_, shown) = CertificateFiles::in_folder(node.path()).load(1, now).unwrap();
        assert_eq!(shown.cert[1..], certificates(want).unwrap());
    }

    // As at a start before the clock is set.
    let tls = node.load();
    let early = tls.ends(UnixTime::since_unix_epoch(Duration::ZERO));
    let (near, far) = tokio::io::duplex(1 << 16);
    let other_tls = other.load();
    assert!(tokio::join!(early.acceptor.accept(near), other_tls.connect(far)).1.is_err());
    meet(&tls, &other_tls).await.unwrap();
}

#[tokio::test]
async fn a_stranger_is_told_from_a_certificate_that_has_ended() {
    let may_fail_for_dates = async |other: &Folder, own: &Folder| {
        let ((near, far), other, own) = (tokio::io::duplex(1 << 16), other.load(), own.load());
        let error = tokio::join!(other.accept(near), own.connect(far)).1.unwrap_err();
        own.may_fail_for_dates(&error)
    };
    let authority = Folder::alone("ca", 2);
    let [own, other] =
        ["a", "b"].map(|it| Folder::signed(it, &authority, "basicConstraints=CA:FALSE"));
    assert!(!may_fail_for_dates(&Folder::alone("stranger", 2), &own).await);
    let ended = Folder::signed("c", &authority, "basicConstraints=CA:FALSE");
    let ca = authority.path().display();
    ended.openssl(&format!(
        "x509 -req -in request -CA {ca}/glusterfs.pem -CAkey {ca}/glusterfs.key -days 0 -extfile ext -out glusterfs.pem"
    ));
    authority.openssl("x509 -in glusterfs.pem -key glusterfs.key -days 0 -out ended");
    // Both are valid for the second in which they were made.
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert!(may_fail_for_dates(&ended, &own).await);
    std::fs::copy(authority.path().join("ended"), own.path().join("glusterfs.ca")).unwrap();
    assert!(may_fail_for_dates(&other, &own).await);
}

#[tokio::test]
async fn other_forms_of_pem_count_as_they_do_for_openssl() {
    let (node, other) = (Folder::alone("node", 2), Folder::alone("other", 2));
    other.trust(&[&node, &other]);
    let is_let_in = async |options: &str, before: &str| {
        other.openssl(&format!("x509 -in glusterfs.pem {options} -out form"));
        let text = |path: PathBuf| std::fs::read_to_string(path).unwrap();
        let bundle =
            text(node.path().join("glusterfs.pem")) + before + &text(other.path().join("form"));
        std::fs::write(node.path().join("glusterfs.ca"), bundle).unwrap();
        meet(&node.load(), &other.load()).await.is_ok()
    };
    assert!(is_let_in("-outform pem", "\u{feff}").await);
    assert!(is_let_in("-trustout", "").await);
    assert!(is_let_in("-addtrust clientAuth -setalias other", "").await);
    assert!(!is_let_in("-addtrust serverAuth -addreject clientAuth", "").await);
}

/// The usual recipe, without a file of extensions.
#[tokio::test]
async fn certificates_of_version_1() {
    let (authority, other) = (Folder::alone("ca", 2), Folder::alone("ca", 2));
    let (a, b) = (Folder::plainly_signed("a", &authority), Folder::plainly_signed("b", &authority));
    let shown = certificates(&a.path().join("glusterfs.pem")).unwrap();
    assert!(certificate::version_1(&shown[0]).is_some(), "another release of openssl");
    meet(&a.load(), &b.load()).await.unwrap();
    let newer = Folder::signed("newer", &authority, "basicConstraints=CA:FALSE");
    meet(&a.load(), &newer.load()).await.unwrap();
    meet(&newer.load(), &a.load()).await.unwrap();
    // Another authority of the same name, and one of its certificates that is no authority.
    let stranger = Folder::plainly_signed("a", &other);
    stranger.trust(&[&authority]);
    meet(&a.load(), &stranger.load()).await.unwrap_err();
    meet(&stranger.load(), &a.load()).await.unwrap_err();
    let below = Folder::plainly_signed("below", &newer);
    below.trust(&[&authority]);
    newer.trust(&[&authority, &newer]);
    meet(&newer.load(), &below.load()).await.unwrap_err();
    // A key of another certificate is no key.
    std::fs::copy(b.path().join("glusterfs.key"), a.path().join("glusterfs.key")).unwrap();
    assert!(a.try_load(None).is_err());
}

/// Each handshake proves that the peer has the key, in either version of TLS.
#[tokio::test]
async fn stock_s_library_meets_version_1() {
    let authority = Folder::alone("ca", 2);
    let folder = Folder::plainly_signed("a", &authority);
    let tls = folder.load();
    for version in ["-tls1_2", "-tls1_3"] {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let at = listener.local_addr().unwrap().to_string();
        let mut dialer = tokio::process::Command::new("openssl")
            .args(["s_client", version, "-quiet", "-verify_return_error", "-connect", &at])
            .args(["-cert", "glusterfs.pem", "-key", "glusterfs.key", "-CAfile", "glusterfs.ca"])
            .current_dir(folder.path())
            .stdin(std::process::Stdio::piped())
            .stderr(std::process::Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        dialer.stdin.as_mut().unwrap().write_all(b"hello").await.unwrap();
        let (stream, _) = listener.accept().await.unwrap();
        let mut stream = tls.accept(stream).await.unwrap();
        let mut word = [0; 5];
        stream.read_exact(&mut word).await.unwrap();
        assert_eq!(&word, b"hello", "{version}");
    }
}

#[tokio::test]
async fn what_has_expired_is_believed_by_nobody() {
    let folder = Folder::alone("old", 2);
    folder.openssl("x509 -in glusterfs.pem -signkey glusterfs.key -days -1 -out old.pem");
    std::fs::rename(folder.path().join("old.pem"), folder.path().join("glusterfs.pem")).unwrap();
    folder.trust(&[&folder]);
    let tls = folder.load();
    meet(&tls, &tls).await.unwrap_err();
}

/// A dialer that speaks no TLS is told nothing and believed nothing.
#[tokio::test]
async fn plain_words_are_refused() {
    let tls = Folder::alone("a", 2).load();
    let (near, mut far) = tokio::io::duplex(1 << 16);
    far.write_all(b"\x80\x00\x00\x28plain words of another protocol").await.unwrap();
    tls.accept(near).await.unwrap_err();
}

#[test]
fn files_that_are_missing_or_odd_are_named() {
    let check = |spoil: &dyn Fn(&Path), part: &str| {
        let folder = Folder::alone("a", 2);
        spoil(folder.path());
        let error = folder.try_load(None).unwrap_err();
        assert!(error.to_string().contains(part), "{error}");
    };
    let remove =
        |name: &'static str| move |path: &Path| std::fs::remove_file(path.join(name)).unwrap();
    let write =
        |name: &'static str| move |path: &Path| std::fs::write(path.join(name), "x").unwrap();
    for name in ["glusterfs.pem", "glusterfs.key", "glusterfs.ca"] {
        check(&remove(name), name);
        check(&write(name), name);
    }
}

#[test]
fn the_switch_may_say_how_deep() {
    let check = |text: &str, depth: Option<usize>| assert_eq!(depth_in(text), depth, "{text}");
    check("", None);
    check("option transport.socket.ssl-cert-depth 3\n", Some(3));
    check("x\n  option   transport.socket.ssl-cert-depth 2", Some(2));
    check("option transport.socket.ssl-cert-depth many", None);
    check("option transport.socket.ssl-cert-depth 0", None);
    check(
        "option transport.socket.ssl-cert-depth 3 # why\noption transport.socket.ssl-cert-depth 2",
        Some(3),
    );
}

/// A bundle of all has the certificates of clients in it, and they have their keys.
#[tokio::test]
async fn only_an_authority_that_is_valid_signs_others() {
    const END: &str = "basicConstraints=CA:FALSE";
    let (node, authority) = (Folder::alone("node", 2), Folder::alone("authority", 2));
    let is_let_in = async |signer: &Folder| {
        let made = Folder::signed("made", signer, END);
        node.trust(&[&node, signer]);
        made.trust(&[&node]);
        meet(&node.load(), &made.load()).await.is_ok()
    };
    assert!(is_let_in(&authority).await);
    assert!(is_let_in(&Folder::signed("aged", &authority, "nsCertType=sslCA")).await);
    assert!(!is_let_in(&Folder::signed("client", &authority, END)).await);
    authority.openssl("x509 -in glusterfs.pem -signkey glusterfs.key -days -1 -out old.pem");
    std::fs::rename(authority.path().join("old.pem"), authority.path().join("glusterfs.pem"))
        .unwrap();
    assert!(!is_let_in(&authority).await);
}

#[tokio::test]
async fn a_certificate_is_refused_from_when_a_list_names_it() {
    let authority = Folder::alone("authority", 2);
    let node = Folder::signed("node", &authority, "basicConstraints=CA:FALSE");
    let clients = [
        Folder::signed("a", &authority, "basicConstraints=CA:FALSE"),
        Folder::plainly_signed("b", &authority),
    ];
    let lists = Some(authority.path().to_owned());
    assert!(node.try_load(lists.clone()).unwrap_err().to_string().contains("no revocation list"));

    let settings = "[ca]\ndefault_ca=own\n[own]\ndatabase=index\ndefault_md=sha256\ndefault_crl_days=2\n\
                    certificate=glusterfs.pem\nprivate_key=glusterfs.key\n";
    std::fs::write(authority.path().join("settings"), settings).unwrap();
    std::fs::write(authority.path().join("index"), "").unwrap();
    let publish = || authority.openssl("ca -config settings -gencrl -out 0123abcd.r0");
    publish();
    std::os::unix::fs::symlink("gone", authority.path().join("deadbeef.r0")).unwrap();
    let listener = node.try_load(lists).unwrap();
    for client in &clients {
        meet(&listener, &client.load()).await.unwrap();
        authority.openssl(&format!(
            "ca -config settings -revoke {}/glusterfs.pem",
            client.path().display()
        ));
        publish();
        meet(&listener, &client.load()).await.unwrap_err();
    }
    meet(&listener, &node.load()).await.unwrap();

    // A list in the bundle counts once a folder is named, which may be empty.
    let text = |path: PathBuf| std::fs::read_to_string(path).unwrap();
    let bundle = node.path().join("glusterfs.ca");
    std::fs::write(&bundle, text(bundle.clone()) + &text(authority.path().join("0123abcd.r0")))
        .unwrap();
    meet(&node.load(), &clients[0].load()).await.unwrap();
    let listener = node.try_load(Some(node.path().to_owned())).unwrap();
    meet(&listener, &clients[0].load()).await.unwrap_err();
    meet(&listener, &node.load()).await.unwrap();
}

/// Notes the keys that it is given, and finds no signature good.
#[derive(Debug)]
struct NotedKeys(std::sync::Mutex<std::collections::BTreeSet<Vec<u8>>>);

impl SignatureVerificationAlgorithm for NotedKeys {
    fn verify_signature(&self, key: &[u8], _: &[u8], _: &[u8]) -> Result<(), InvalidSignature> {
        self.0.lock().unwrap().insert(key.to_owned());
        Err(InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::RSA_ENCRYPTION
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::RSA_PKCS1_SHA256
    }
}

/// A stranger could send keys with which each try takes long.
#[test]
fn no_key_is_used_that_no_authority_has_signed() {
    static KEYS: NotedKeys = NotedKeys(std::sync::Mutex::new(std::collections::BTreeSet::new()));
    static ALL: [&dyn SignatureVerificationAlgorithm; 1] = [&KEYS];
    let root = Folder::alone("root", 2);
    let forged = Folder::signed("first", &Folder::alone("root", 2), "basicConstraints=CA:TRUE");
    let end = Folder::plainly_signed("end", &forged);
    let [authorities, between, end] =
        [&root, &forged, &end].map(|it| certificates(&it.path().join("glusterfs.pem")).unwrap());
    let chain = certificate::Chain { between: &between, authorities: &authorities, depth: 1 };
    let algorithms = rustls::crypto::WebPkiSupportedAlgorithms { all: &ALL, mapping: &[] };
    let end = certificate::read(&end[0]).unwrap();
    chain.check(&end, &algorithms, UnixTime::now()).unwrap_err();
    let root = certificate::read(&authorities[0]).unwrap();
    assert!(KEYS.0.lock().unwrap().iter().eq([&*root.public_key().subject_public_key.data]));
}
