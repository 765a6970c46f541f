//! `vols/V/quota.conf` and `quota.cksum`: which directories have limits, as `quota list` reads it.
//!
//! Pure. The files exist while quota is on. Facts: glusterd-quota.c:980-1160 and
//! glusterd-store.c:4941-5070 (form), glusterd-utils.c:2820-2920 (sum) (v10.3).

use super::text::checksum_in_order;
use crate::model::{LimitKind, QuotaLimit, QuotaList};
use uuid::Uuid;

/// First line; limits follow, 17 bytes each (gfid, then the kind).
const HEADER: &[u8] = b"GlusterFS Quota conf | version: v1.2\n";
const LIMIT_BYTES: usize = 17;
/// Below [`HAS_KINDS`] limits follow without their kind. Such a file may stay when the op-version is raised.
const OLD_HEADER: &[u8] = b"GlusterFS Quota conf | version: v1.1\n";
const HAS_KINDS: u32 = 30_700;
/// From here on stock sums up an empty file.
const SUM_IS_ZERO: u32 = 70_000;

pub const CONF: &str = "quota.conf";
pub const CKSUM: &str = "quota.cksum";

/// `op_version` is the pool's.
pub fn conf(list: &QuotaList, op_version: u32) -> Vec<u8> {
    let has_kinds = op_version >= HAS_KINDS;
    let mut out = if has_kinds { HEADER } else { OLD_HEADER }.to_vec();
    for limit in &list.limits {
        out.extend_from_slice(limit.gfid.as_bytes());
        out.extend(has_kinds.then_some(limit.kind as u8));
    }
    out
}

/// `op_version` is the pool's.
pub fn cksum(list: &QuotaList, op_version: u32) -> String {
    let sum = match op_version {
        SUM_IS_ZERO.. => 0,
        _ => checksum_in_order(&conf(list, op_version), op_version),
    };
    format!("cksum={sum}\nversion={}\n", list.version)
}

/// Reads both files back; a version that cannot be read is 0.
///
/// # Errors
/// What is wrong with `quota.conf`.
pub fn parse(conf: &[u8], cksum: &str) -> Result<QuotaList, &'static str> {
    let version = cksum.lines().find_map(|line| line.strip_prefix("version="));
    let version = version.and_then(|text| text.parse().ok());
    let version = version.filter(|version| *version < i32::MAX.cast_unsigned()).unwrap_or(0);
    if conf.is_empty() {
        return Ok(QuotaList { version, limits: vec![] });
    }
    let (rest, limit_bytes) = match conf.strip_prefix(OLD_HEADER) {
        Some(rest) => (rest, LIMIT_BYTES - 1),
        None => (conf.strip_prefix(HEADER).ok_or("not of version 1.1 or 1.2")?, LIMIT_BYTES),
    };
    if !rest.len().is_multiple_of(limit_bytes) {
        return Err("cut off");
    }
    let limit = |bytes: &[u8]| {
        let kinds = [LimitKind::Usage, LimitKind::Objects];
        let kind =
            kinds.into_iter().find(|kind| bytes.get(16).is_none_or(|code| *kind as u8 == *code));
        let gfid = Uuid::from_slice(&bytes[..16]).ok()?;
        Some(QuotaLimit { gfid, kind: kind? })
    };
    let limits: Option<Vec<_>> = rest.chunks_exact(limit_bytes).map(limit).collect();
    Ok(QuotaList { version, limits: limits.ok_or("an unknown kind of limit")? })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list() -> QuotaList {
        let mut list = QuotaList::default();
        for (gfid, kind) in [(1, LimitKind::Usage), (1, LimitKind::Objects), (7, LimitKind::Usage)]
        {
            list.add(QuotaLimit { gfid: Uuid::from_u128(gfid), kind });
        }
        list
    }

    #[test]
    fn what_is_written_is_read() {
        for list in [list(), QuotaList::default()] {
            let (conf, cksum) = (conf(&list, 100_000), cksum(&list, 100_000));
            assert_eq!(parse(&conf, &cksum).unwrap(), list);
        }
        assert_eq!(cksum(&list(), 100_000), "cksum=0\nversion=3\n");
        assert_ne!(cksum(&list(), 60_000), cksum(&QuotaList::default(), 60_000));
        assert_eq!(conf(&list(), 100_000).len(), HEADER.len() + 3 * LIMIT_BYTES);
    }

    #[test]
    fn old_pools_have_limits_of_usage_alone() {
        let file = [OLD_HEADER, &[1; 16], &[2; 16]].concat();
        let list = parse(&file, "").unwrap();
        assert!(list.limits.iter().map(|it| it.kind).eq([LimitKind::Usage; 2]));
        assert_eq!(conf(&list, 30_600), file);
        assert_eq!(parse(&file[..file.len() - 1], ""), Err("cut off"));
    }

    #[test]
    fn bad_files_say_why() {
        let good = conf(&list(), 100_000);
        assert_eq!(parse(b"", "").unwrap(), QuotaList::default());
        for end in 1..good.len() {
            let whole = end >= HEADER.len() && (end - HEADER.len()).is_multiple_of(LIMIT_BYTES);
            assert_eq!(parse(&good[..end], "").is_ok(), whole, "{end}");
        }
        let mut odd = good;
        *odd.last_mut().unwrap() = 3;
        assert_eq!(parse(&odd, ""), Err("an unknown kind of limit"));
    }
}
