//! Whether this node has what a volume's options name: a node's part of `cli/brick_needs.rs`.

use super::node::LocalNode;
use super::request::{CheckEncryption, CheckRelease, MakeChangelogFolder};
use crate::host::{
    Command, Exit, Host, certificate_folder, has_user_translator, reason, revocation_periods,
};
use crate::model::Refusal;
use crate::options::COMPRESSION;
use std::time::Duration;

const OPENSSL: &str = "/usr/bin/openssl";
const PROGRAM_TIMEOUT: Duration = Duration::from_secs(60);
/// Keys and certificates.
const FILE_BYTES_MAX: u64 = 1 << 20;

impl LocalNode {
    pub(super) async fn check_encryption(&self, asked: &CheckEncryption) -> Result<(), Refusal> {
        let checked = could_encrypt(&*self.host, asked).await;
        checked.map_err(|why| {
            Refusal::staged(format!("{} could not encrypt: {why}", self.store.view().own_name()))
        })
    }

    pub(super) async fn check_release(&self, asked: &CheckRelease) -> Result<(), Refusal> {
        let (view, volume) = (self.store.view(), &asked.volume);
        let node = view.own_name();
        if asked.is_compressed && view.release.corrupts_compressed_writes() {
            return Err(Refusal::staged(format!(
                "With {COMPRESSION} the release of GlusterFS on {node} corrupts files that are written. First, while the volume is \
                 stopped: gluster volume reset {volume} {COMPRESSION}"
            )));
        }
        for name in &asked.translators {
            if !has_user_translator(&*self.host, name).await {
                return Err(Refusal::staged(format!(
                    "Bricks on {node} could not start: xlator/user/{name}.so is missing among the libraries of the installed \
                     GlusterFS. Install it there, or: gluster volume reset {volume} user.xlator.{name}"
                )));
            }
        }
        Ok(())
    }

    /// A brick does not start without these folders, also if it keeps no changelog.
    pub(super) async fn make_changelog_folder(
        &self,
        asked: &MakeChangelogFolder,
    ) -> Result<(), Refusal> {
        let path = &asked.path;
        let folders = [path.clone(), format!("{path}/htime"), format!("{path}/csnap")];
        // Changelogs have the names of all files, and everybody can read them who can enter their folder.
        let make = Command::new("/bin/mkdir").args(["-p", "-m", "700", "--"]).args(folders);
        match self.host.run(&make, PROGRAM_TIMEOUT).await {
            Ok(Exit::Code(1)) => Err(Refusal::staged(format!(
                "Bricks on {} could not start: {path}, of changelog.changelog-dir, cannot be made there with the folders htime and csnap",
                self.store.view().own_name()
            ))),
            _ => Ok(()),
        }
    }
}

/// # Errors
/// What is in the way.
async fn could_encrypt(host: &dyn Host, asked: &CheckEncryption) -> Result<(), String> {
    let CheckEncryption { certificate, key, authorities, ciphers, revoked } = asked;
    let usual = certificate_folder(host).await;
    let [certificate, key, authorities] = [(certificate, "pem"), (key, "key"), (authorities, "ca")]
        .map(|(path, end)| path.clone().unwrap_or_else(|| format!("{usual}/glusterfs.{end}")));
    let own = read_pem(host, &certificate, "CERTIFICATE").await?;
    read_pem(host, &key, "PRIVATE KEY").await?;
    let trusted = read_pem(host, &authorities, "CERTIFICATE").await?;
    let whole = |path| openssl_reads(host, &["crl2pkcs7", "-nocrl", "-certfile"], path);
    let (certified, of_key, ..) = tokio::try_join!(
        openssl_reads(host, &["x509", "-noout", "-pubkey", "-in"], &certificate),
        openssl_reads(host, &["pkey", "-passin=pass:", "-pubout", "-in"], &key),
        whole(&certificate),
        whole(&authorities)
    )?;
    if certified.zip(of_key).is_some_and(|(certified, of_key)| certified != of_key) {
        return Err(format!(
            "{key} is not the key of the certificate {certificate}. To change both, set ssl.own-cert and ssl.private-key in one command, or stop the volume first"
        ));
    }
    let now = host.unix_time_s().cast_signed();
    if gluster_tls::valid_until(&own).is_some_and(|end| end < now) {
        return Err(format!("the certificate {certificate} is no longer valid"));
    }
    if let Some(folders) = revoked {
        let periods = revocation_periods(host, folders, &trusted).await;
        if periods.is_some_and(|periods| periods.iter().all(|it| it.until < now)) {
            return Err(format!(
                "ssl.crl-path {folders} is no directory with a list of revoked certificates that is still valid, is of an authority in \
                 {authorities}, and lies under its hashed name, as 'openssl rehash' makes it: bricks would refuse every certificate"
            ));
        }
    }
    let Some(ciphers) = ciphers else { return Ok(()) };
    // A list may begin with a minus.
    let list = Command::new(OPENSSL).args(["ciphers", "--"]).arg(ciphers.as_str());
    match host.run(&list, PROGRAM_TIMEOUT).await {
        Ok(Exit::Code(1)) => Err(format!("OpenSSL knows no cipher of the list {ciphers}")),
        // Without the program nobody can say.
        _ => Ok(()),
    }
}

/// `content`: how the file has to name what is in it.
async fn read_pem(host: &dyn Host, path: &str, content: &str) -> Result<Vec<u8>, String> {
    let text = host.read(path, FILE_BYTES_MAX).await;
    let text = text.map_err(|error| format!("{path} cannot be read: {}", reason(&error)))?;
    match String::from_utf8_lossy(&text).contains(&format!("{content}-----")) {
        true => Ok(text),
        false => Err(format!("there is no {content} in {path}")),
    }
}

/// What `openssl` prints with these arguments and `path`. `None`: it is not installed, or has not ended by itself.
async fn openssl_reads(
    host: &dyn Host,
    arguments: &[&str],
    path: &str,
) -> Result<Option<Vec<u8>>, String> {
    let command = Command::new(OPENSSL).args(arguments.iter().copied()).arg(path);
    match host.output(&command, PROGRAM_TIMEOUT, 2 * FILE_BYTES_MAX).await {
        Ok((Exit::Code(1), _)) => Err(format!(
            "OpenSSL cannot read {path}, as when it is cut short or needs a passphrase: see 'openssl {} {path}'",
            arguments.join(" ")
        )),
        Ok((exit, text)) if exit.is_success() => Ok(Some(text)),
        _ => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::{Dirs, RealHost};

    /// Two certificates that have signed themselves, with lists of both, and files that cannot be used.
    const FILES: &str = "set -e; touch index
        printf '[ca]\\ndefault_ca=own\\n[own]\\ndatabase=index\\ndefault_md=sha256\\n' > settings
        list() { mkdir -p $1; openssl ca -config settings -keyfile $2.key -cert $2.pem -gencrl -out $1/$3 $4 $5 $6 $7; }
        for name in a b; do
          openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$name -keyout $name.key -out $name.pem
          list of_$name $name 0123abcd.r0 -crldays 2
        done
        list plain a crl.pem -crldays 2
        list old a 0123abcd.r0 -crl_lastupdate 20200101000000Z -crl_nextupdate 20200102000000Z
        openssl x509 -in a.pem -signkey a.key -days -1 -out old.pem
        openssl pkey -in a.key -aes128 -passout pass:word -out locked.key
        head -n 3 a.pem > cut.pem; cat a.pem cut.pem > cut.ca; cat a.pem of_a/* > with_list.ca; cat a.pem a.key > both.pem
        cp -r of_b with_b; cp b.pem with_b/0123abcd.0; openssl x509 -in b.pem -trustout | cat a.pem - > trusted.ca";

    #[tokio::test]
    async fn a_node_says_what_keeps_it_from_encrypting() {
        let folder = tempfile::tempdir().unwrap();
        let made =
            std::process::Command::new("sh").args(["-c", FILES]).current_dir(&folder).output();
        assert!(made.as_ref().unwrap().status.success(), "{made:?}");
        let host = RealHost::new(Dirs::default());
        let paths = |names: &str| {
            let each = names.split(':').map(|name| folder.path().join(name).display().to_string());
            (!names.is_empty()).then(|| Vec::from_iter(each).join(":"))
        };
        let check = async |files: [&str; 4], ciphers: Option<&str>, want: &str| {
            let [certificate, key, authorities, revoked] = files.map(paths);
            let ciphers = ciphers.map(str::to_owned);
            let asked = CheckEncryption { certificate, key, authorities, ciphers, revoked };
            let why = could_encrypt(&host, &asked).await.err().unwrap_or_default();
            assert!(why.contains(want) && why.is_empty() == want.is_empty(), "{files:?}: {why}");
        };
        for (files, want) in [
            (["a.pem", "a.key", "a.pem", ""], ""),
            (["a.pem", "a.key", "none", ""], "none cannot be read: No such file"),
            (["a.pem", "a.pem", "a.pem", ""], "no PRIVATE KEY in"),
            (["a.pem", "b.key", "a.pem", ""], "is not the key"),
            (["cut.pem", "a.key", "a.pem", ""], "cut.pem, as when it is cut short"),
            (["a.pem", "locked.key", "a.pem", ""], "locked.key, as when"),
            (["a.pem", "a.key", "cut.ca", ""], "cut.ca, as when"),
            (["cut.ca", "a.key", "a.pem", ""], "cut.ca, as when"),
            (["both.pem", "both.pem", "a.pem", ""], ""),
            (["a.pem", "a.key", "with_list.ca", "old"], ""),
            (["a.pem", "a.key", "trusted.ca", "of_b"], ""),
            (["old.pem", "a.key", "a.pem", ""], "is no longer valid"),
        ] {
            check(files, None, want).await;
        }
        for lists in ["of_a", "old:of_a", "none:of_a", "with_b"] {
            check(["a.pem", "a.key", "a.pem", lists], None, "").await;
        }
        for lists in ["none", "plain", "old", "of_b"] {
            check(["a.pem", "a.key", "a.pem", lists], None, "would refuse every certificate").await;
        }
        let whole = ["a.pem", "a.key", "a.pem", ""];
        for ciphers in ["HIGH:!SSLv2", "DEFAULT:!RC4", "-HIGH:ALL"] {
            check(whole, Some(ciphers), "").await;
        }
        check(whole, Some("HIHG"), "no cipher of the list HIHG").await;
    }
}
