//! Which GlusterFS is installed, told from the folder of its translators.

use super::{Host, VolfileFilters};
use crate::model::Release;
use futures_util::FutureExt;
use std::env::consts::ARCH;
use std::fs::File;
use std::future::{Ready, ready};
use std::io::{self, Read};
use std::path::Path;
use std::sync::LazyLock;

/// Where distributions keep libraries; Debian's name a processor too.
const LIBRARIES: [&str; 2] = ["/usr/lib64", "/usr/lib"];
/// Below a version's folder: the part of GlusterFS that encrypts.
const TRANSPORT: &str = "rpc-transport/socket.so";
const TRANSPORT_BYTES_MAX: u64 = 16 << 20;
/// Where GlusterFS looks for certificates unless it was built otherwise.
const USUAL_CERTIFICATES: &str = "/etc/ssl";

/// Where Debian keeps GlusterFS's own programs and translators on this machine's processor.
pub fn library_folder() -> String {
    format!("/usr/lib/{}/glusterfs", multiarch(ARCH, cfg!(target_endian = "little")))
}

/// Debian's name of a processor that Rust calls `arch`.
fn multiarch(arch: &str, is_little_endian: bool) -> String {
    match (arch, is_little_endian) {
        ("x86", _) => "i386-linux-gnu".to_owned(),
        ("arm", _) => "arm-linux-gnueabihf".to_owned(),
        ("powerpc64", true) => "powerpc64le-linux-gnu".to_owned(),
        ("mips64", true) => "mips64el-linux-gnuabi64".to_owned(),
        _ => format!("{arch}-linux-gnu"),
    }
}

/// The newest one that is there; `None` while packages are exchanged.
pub async fn found_release(host: &dyn Host) -> Option<Release> {
    newest_of(host).await.map(|(release, _)| release)
}

/// The same, or [`Release::default`].
pub async fn installed_release(host: &dyn Host) -> Release {
    found_release(host).await.unwrap_or_default()
}

/// The same for this machine, before there is a [`Host`].
pub fn release_here() -> Release {
    newest_here().map(|(release, _)| release).unwrap_or_default()
}

/// The site's filters for the installed release.
pub async fn installed_filters(host: &dyn Host) -> VolfileFilters {
    let filters = |(_, folder)| VolfileFilters::in_folder(format!("{folder}/filter"));
    newest_of(host).await.map(filters).unwrap_or_default()
}

/// Where bricks, mounts and the `gluster` command look for `glusterfs.pem`, `glusterfs.key` and `glusterfs.ca`.
///
/// The folder is chosen when GlusterFS is built, so it is read out of the installed library: `/usr/lib/ssl` in Debian 12,
/// `/etc/ssl` in Debian 13.
pub async fn certificate_folder(host: &dyn Host) -> String {
    let Some((_, folder)) = newest_of(host).await else { return USUAL_CERTIFICATES.to_owned() };
    let path = format!("{folder}/{TRANSPORT}");
    certificate_folder_in(&path, host.read(&path, TRANSPORT_BYTES_MAX).await)
}

/// The same for this machine, before there is a [`Host`]. The library is read at the first call only.
pub fn certificate_folder_here() -> &'static Path {
    static FOLDER: LazyLock<String> = LazyLock::new(|| {
        let Some((_, folder)) = newest_here() else { return USUAL_CERTIFICATES.to_owned() };
        let path = format!("{folder}/{TRANSPORT}");
        let mut library = Vec::new();
        let read = File::open(&path)
            .and_then(|file| file.take(TRANSPORT_BYTES_MAX).read_to_end(&mut library));
        certificate_folder_in(&path, read.map(|_| library))
    });
    Path::new(&*FOLDER)
}

/// The folder that the library at `path` names; else the usual one, and the log says why.
fn certificate_folder_in(path: &str, library: io::Result<Vec<u8>>) -> String {
    let named = library.and_then(|library| {
        // Texts in a library end with a zero.
        let texts = library.split(|byte| *byte == 0).filter_map(|text| str::from_utf8(text).ok());
        let mut folders = texts.filter_map(|text| text.strip_suffix("/glusterfs.pem"));
        let folder = folders.find(|folder| folder.starts_with('/')).map(str::to_owned);
        folder.ok_or_else(|| io::Error::other("it names no folder for certificates"))
    });
    named.unwrap_or_else(|error| {
        tracing::warn!("{path}: {error}; certificates are looked for in {USUAL_CERTIFICATES}");
        USUAL_CERTIFICATES.to_owned()
    })
}

async fn newest_of(host: &dyn Host) -> Option<(Release, String)> {
    newest(|folder| async move { host.list(&folder).await.unwrap_or_default() }).await
}

fn newest_here() -> Option<(Release, String)> {
    fn names(folder: String) -> Ready<Vec<String>> {
        let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
        ready(entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect())
    }
    newest(names).now_or_never().flatten()
}

/// Whether bricks here can be reached by RDMA: Debian's GlusterFS has no part for it.
pub async fn has_rdma(host: &dyn Host) -> bool {
    has_library(host, "rpc-transport", "rdma").await
}

/// Whether bricks here can load the site's own translator of this name.
pub async fn has_user_translator(host: &dyn Host, name: &str) -> bool {
    has_library(host, "xlator/user", name).await
}

/// `kind`: a folder below that of the installed version. Programs load nothing that a site has left in a former version's folder.
async fn has_library(host: &dyn Host, kind: &str, name: &str) -> bool {
    let Some((_, folder)) = newest_of(host).await else { return false };
    let names = host.list(&format!("{folder}/{kind}")).await.unwrap_or_default();
    names.contains(&format!("{name}.so"))
}

/// Where there may be a folder for each version.
async fn version_folders<F: Future<Output = Vec<String>>>(
    names: &impl Fn(String) -> F,
) -> Vec<String> {
    let mut folders = Vec::new();
    for libraries in LIBRARIES {
        folders.push(format!("{libraries}/glusterfs"));
        let there = names(libraries.to_owned()).await;
        let by_processor = there.iter().filter(|name| name.contains("-linux-gnu"));
        folders.extend(by_processor.map(|name| format!("{libraries}/{name}/glusterfs")));
    }
    folders
}

/// With its folder. `names` lists a folder; one that is not there is empty.
async fn newest<F: Future<Output = Vec<String>>>(
    names: impl Fn(String) -> F,
) -> Option<(Release, String)> {
    let mut found: Option<(Release, String)> = None;
    for folder in version_folders(&names).await {
        for version in names(folder.clone()).await {
            let Some((major, minor)) = numbers(&version) else { continue };
            // A site's filters or translators keep the folder of a version that is not installed.
            let transports = names(format!("{folder}/{version}/rpc-transport")).await;
            if !transports.iter().any(|name| name == "socket.so") {
                continue;
            }
            let nfs = names(format!("{folder}/{version}/xlator/nfs")).await;
            let has_nfs_server = nfs.iter().any(|name| name == "server.so");
            let release = Release { major, minor, has_nfs_server };
            let is_newer = |(old, _): &(Release, String)| (old.major, old.minor) < (major, minor);
            if found.as_ref().is_none_or(is_newer) {
                found = Some((release, format!("{folder}/{version}")));
            }
        }
    }
    found
}

/// Of `11.1`, or `11.0rc0`.
fn numbers(version: &str) -> Option<(u32, u32)> {
    let (major, rest) = version.split_once('.')?;
    let digits = rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len());
    Some((major.parse().ok()?, rest[..digits].parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::fake::FakeHost;

    async fn check(files: &[&str], want: (u32, u32, bool)) {
        let host = FakeHost::new(1);
        for file in files {
            host.write(file, b"").await.unwrap();
        }
        let (major, minor, has_nfs_server) = want;
        let want = Release { major, minor, has_nfs_server };
        assert_eq!(installed_release(&host).await, want, "{files:?}");
    }

    #[tokio::test]
    async fn the_newest_release_counts() {
        let debian = "/usr/lib/x86_64-linux-gnu/glusterfs";
        let [ten, eleven] = ["10.3", "11.1"].map(|it| format!("{debian}/{it}/{TRANSPORT}"));
        check(&[], (10, 3, false)).await;
        check(&[&ten, &format!("{debian}/gsyncd")], (10, 3, false)).await;
        check(&[&eleven, &ten], (11, 1, false)).await;
        let other = |folder: &str| format!("/usr/{folder}/{TRANSPORT}");
        let nfs = "/usr/lib64/glusterfs/11.2/xlator/nfs/server.so";
        check(&[&other("lib64/glusterfs/11.2"), nfs], (11, 2, true)).await;
        check(&[&other("lib64/glusterfs/11.0rc0")], (11, 0, false)).await;
        check(&[&other("lib/arm-linux-gnueabihf/glusterfs/11.1")], (11, 1, false)).await;
    }

    #[tokio::test]
    async fn a_folder_with_a_sites_own_files_is_no_release() {
        let folder = "/usr/lib64/glusterfs";
        let files =
            [format!("10.5/{TRANSPORT}"), "11.1/filter/a".into(), "11.1/xlator/user/a.so".into()];
        let files = files.map(|file| format!("{folder}/{file}"));
        check(&files.each_ref().map(String::as_str), (10, 5, false)).await;
    }

    #[tokio::test]
    async fn certificates_are_where_the_newest_release_looks() {
        let host = FakeHost::new(1);
        assert_eq!(certificate_folder(&host).await, "/etc/ssl");
        for (version, folder) in [("10.3", "/usr/lib/ssl"), ("11.1", "/opt/tls")] {
            let library = format!("%s/glusterfs.pem\0{folder}/glusterfs.pem\0more");
            let path = format!("/usr/lib64/glusterfs/{version}/{TRANSPORT}");
            host.write(&path, library.as_bytes()).await.unwrap();
            assert_eq!(certificate_folder(&host).await, folder);
        }
    }

    /// As `dpkg-architecture -a ARCH -q DEB_HOST_MULTIARCH` says.
    #[test]
    fn processors_have_debians_names() {
        let check = |arch: &str, name: &str| assert_eq!(multiarch(arch, true), name);
        check("x86_64", "x86_64-linux-gnu");
        check("aarch64", "aarch64-linux-gnu");
        check("x86", "i386-linux-gnu");
        check("arm", "arm-linux-gnueabihf");
        check("powerpc64", "powerpc64le-linux-gnu");
        check("riscv64", "riscv64-linux-gnu");
        assert_eq!(multiarch("s390x", false), "s390x-linux-gnu");
    }
}
