//! Reads and sets what the roots of all bricks of a volume should have alike; `cli/root_attributes.rs` says why.
//!
//! They travel as a dict: `owner` as `UID:GID`, `mode` in octal, and the extended attributes under their names. Programs do the work, so that
//! a disk that hangs holds no thread.

use super::node::LocalNode;
use super::request::{GetRootAttributes, SetRootAttributes};
use crate::host::{Command, VolumeIdCheck};
use crate::model::Refusal;
use crate::rpc::Dict;
use std::time::Duration;

/// How the names of the extended attributes begin. `getfattr` sorts them, so users' own ones are cut off first.
const COPIED: [&str; 3] = ["system.posix_acl_", "trusted.glusterfs.quota.limit-", "user."];
const PROGRAM_BOUND: Duration = Duration::from_secs(10);
const OUTPUT_BYTES_MAX: u64 = 256 << 10;

/// Of lines `NAME=0xHEX`. One that was cut off, or has a name in escapes, is left out.
fn listed_attributes(listed: &str) -> impl Iterator<Item = (&str, Vec<u8>)> {
    listed.split_inclusive('\n').filter_map(|line| {
        let (name, digits) = line.strip_suffix('\n')?.split_once("=0x")?;
        let is_plain = !name.contains(['\\', char::REPLACEMENT_CHARACTER]);
        Some((name, hex::decode(digits).ok().filter(|_| is_plain && is_copied(name))?))
    })
}

fn is_copied(name: &str) -> bool {
    COPIED.iter().any(|start| name.starts_with(start))
}

impl LocalNode {
    /// # Errors
    /// The brick cannot be read, or its disk is not mounted.
    pub(super) async fn root_attributes(&self, asked: &GetRootAttributes) -> Result<Dict, Refusal> {
        let path = asked.path.as_str();
        if let VolumeIdCheck::Missing(why) | VolumeIdCheck::Other(why) =
            self.host.check_volume_id(path, asked.volume_id.as_bytes()).await
        {
            return Err(Refusal::staged(why));
        }
        let stat = self
            .run_on_root("/usr/bin/stat", &["--dereference", "--format=%u:%g %a"], path)
            .await?;
        let unread = || Refusal::staged(format!("{path} cannot be examined"));
        let (owner, mode) = stat.trim_end().split_once(' ').ok_or_else(unread)?;
        let mut attributes: Dict = [("owner", owner), ("mode", mode)].into_iter().collect();
        let names = format!("--match=^({})", COPIED.join("|"));
        let dump = ["--dump", "--encoding=hex", "--absolute-names", &names];
        let listed = self.run_on_root("/usr/bin/getfattr", &dump, path).await?;
        listed_attributes(&listed).for_each(|(name, value)| attributes.set_bytes(name, value));
        Ok(attributes)
    }

    /// An extended attribute that the file system does not take is logged.
    ///
    /// # Errors
    /// Owner or mode cannot be set.
    pub(super) async fn set_root_attributes(
        &self,
        asked: &SetRootAttributes,
    ) -> Result<(), Refusal> {
        let (path, attributes) =
            (asked.path.as_str(), Dict::decode_or_empty(&asked.attributes).unwrap_or_default());
        let text = |key| attributes.str(key).unwrap_or_default();
        self.run_on_root("/bin/chown", &["--", text("owner")], path).await?;
        // With fewer than five digits `chmod` leaves a folder its setgid bit.
        self.run_on_root("/bin/chmod", &["--", &format!("{:0>5}", text("mode"))], path).await?;
        for (name, value) in attributes.iter().filter(|(name, _)| is_copied(name)) {
            if let Err(error) = self.host.set_xattr(path, name, value).await {
                tracing::warn!(path, name, %error, "a new brick lacks an attribute of the volume's root");
            }
        }
        Ok(())
    }

    /// What the program writes.
    async fn run_on_root(
        &self,
        program: &str,
        args: &[&str],
        path: &str,
    ) -> Result<String, Refusal> {
        let command = Command::new(program).args(args.iter().copied()).arg(path);
        match self.host.output(&command, PROGRAM_BOUND, OUTPUT_BYTES_MAX).await {
            Ok((exit, text)) if exit.is_success() => {
                Ok(String::from_utf8_lossy(&text).into_owned())
            }
            _ => Err(Refusal::staged(format!("{program} fails on {path}"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_lines_of_the_copied_attributes_count() {
        let listed = "# file: /b\ntrusted.gfid=0x01\nuser.a=0x0102\nuser.b\\012=0x01\nuser.c=0x01";
        assert_eq!(Vec::from_iter(listed_attributes(listed)), [("user.a", vec![1, 2])]);
    }
}
