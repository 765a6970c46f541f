//! Which texts stock takes for addresses and host names, wildcards and networks included; and whom a list of them
//! lets in.
//!
//! Pure and local: nothing is resolved. Lists as in `auth.allow`: addresses with commas between
//! them, or `/dir(address|address)` with commas between the directories.
//!
//! Facts: valid_internet_address and kin, libglusterfs/src/common-utils.c:2427-2720;
//! xlator_option_validate_addr_list, libglusterfs/src/options.c (v10.3).

use super::{number, pattern};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

/// Longest host name, bytes; POSIX's `_POSIX_HOST_NAME_MAX`.
const HOST_NAME_MAX: usize = 255;

pub fn is_address_list(text: &str) -> bool {
    if !text.starts_with('/') && !text.contains('(') {
        return words(text, ',').all(is_address);
    }
    words(text, ',').all(is_directory_with_addresses)
}

/// Whether bricks let a client in by its address alone. `allow`, `reject`: the volume's `auth.allow` and
/// `auth.reject`. `names`: whether host names lead to the client. In doubt, as with other names and directories, they do not.
pub fn admits(
    allow: Option<&str>,
    reject: Option<&str>,
    client: IpAddr,
    names: &BTreeMap<&str, bool>,
) -> bool {
    let covers = |entry| covers(entry, client).or_else(|| names.get(entry).copied());
    let is_allowed = |list| words(list, ',').any(|entry| covers(entry) == Some(true));
    let is_left = |list| words(list, ',').all(|entry| covers(entry) == Some(false));
    allow.is_none_or(is_allowed) && reject.is_none_or(is_left)
}

/// The host names in a list without directories.
pub fn host_names(list: &str) -> impl Iterator<Item = &str> {
    words(list, ',').filter(|it| is_host_name(it) && !is_ipv4(it))
}

/// Whether `auth.allow` has an entry `/DIRECTORY(ADDRESS|…)` with this client's address.
pub fn admits_to_directory(allow: &str, client: IpAddr) -> bool {
    directory_clients(allow).any(|entry| covers(entry, client) == Some(true))
}

/// The host names in such entries.
pub fn directory_host_names(allow: &str) -> impl Iterator<Item = &str> {
    directory_clients(allow).filter(|it| !is_network(it) && !is_ipv4(it) && !is_ipv6(it))
}

fn directory_clients(allow: &str) -> impl Iterator<Item = &str> {
    let lists = words(allow, ',').filter_map(|entry| entry.split_once('(')?.1.split(')').next());
    lists.flat_map(|list| words(list, '|'))
}

/// `None`: only a name server could tell.
fn covers(entry: &str, client: IpAddr) -> Option<bool> {
    if !is_network(entry) {
        // Bricks have the C library resolve other forms, as with leading zeros.
        let is_plain = entry.contains('*') || entry.parse::<Ipv4Addr>().is_ok();
        let is_address = if is_ipv4(entry) { is_plain } else { is_ipv6(entry) };
        return is_address.then(|| pattern::fits(entry, &client.to_string()));
    }
    let (network, length) = entry.split_once('/')?;
    let network: Ipv4Addr = network.parse().ok()?;
    let rest = 32 - u32::try_from(number::leading(length)).ok()?;
    Some(match client {
        IpAddr::V4(client) => network.to_bits() >> rest == client.to_bits() >> rest,
        IpAddr::V6(_) => false,
    })
}

fn is_directory_with_addresses(entry: &str) -> bool {
    let Some((dir, rest)) = entry.split_once('(') else { return false };
    let mut addresses = words(rest.split(')').next().unwrap_or(""), '|').peekable();
    dir.starts_with('/') && addresses.peek().is_some() && addresses.all(is_address)
}

/// One address, wildcards and a network's length allowed.
fn is_address(text: &str) -> bool {
    is_network(text) || is_ipv4(text) || is_ipv6(text) || is_host_name(text)
}

/// The length counts as far as it is a number, whatever follows.
fn is_network(text: &str) -> bool {
    let Some((address, length)) = text.split_once('/') else { return false };
    (1..=32).contains(&number::leading(length)) && is_ipv4(address)
}

fn is_ipv4(text: &str) -> bool {
    let ends_well = text.ends_with(|c: char| c.is_ascii_digit() || c == '*');
    if !ends_well || text.contains("..") {
        return false;
    }
    let octet = |part: &str| part.parse::<u32>().is_ok_and(|n| n <= 255);
    let parts: Vec<&str> = words(text, '.').collect();
    let wild = parts.contains(&"*");
    parts.iter().all(|part| *part == "*" || octet(part))
        && (parts.len() == 4 || (parts.len() < 4 && wild))
}

fn is_ipv6(text: &str) -> bool {
    let text = text.split('%').next().unwrap_or("");
    let compressed = text.matches("::").count() + text.matches(":::").count();
    if text.is_empty() || text.ends_with(':') || compressed > 1 {
        return false;
    }
    let group = |part: &str| u32::from_str_radix(part, 16).is_ok_and(|n| n <= 0xffff);
    let parts: Vec<&str> = words(text, ':').collect();
    let wild = parts.contains(&"*");
    parts.iter().all(|part| *part == "*" || group(part))
        && (parts.len() == 8 || (parts.len() < 8 && (wild || compressed == 1)))
}

fn is_host_name(text: &str) -> bool {
    let label = |part: &str| {
        part.starts_with(|c: char| c.is_ascii_alphanumeric())
            && part.ends_with(|c: char| c.is_ascii_alphanumeric())
            && part.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-')
    };
    (1..=HOST_NAME_MAX).contains(&text.len())
        && text.ends_with(|c: char| c.is_ascii_alphanumeric())
        && !text.contains("..")
        && words(text, '.').all(label)
}

/// Non-empty parts, as C's strtok cuts.
fn words(text: &str, separator: char) -> impl Iterator<Item = &str> {
    text.split(separator).filter(|word| !word.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_with_directories_may_admit_by_address_or_by_name() {
        let may = |allow| admits_to_directory(allow, [10, 0, 0, 2].into());
        assert!(may("/a(10.0.0.1),/b(10.0.0.3|10.0.0.2)") && may("/a(*)"));
        assert!(!may("/a(10.0.0.1|10.1.0.0/16|host)") && !may("10.0.0.2"));
        let names = directory_host_names("/a(10.0.0.1|10.1.0.0/16|h1),/b(*|h2)");
        assert_eq!(names.collect::<Vec<_>>(), ["h1", "h2"]);
    }

    #[test]
    fn lists() {
        let check = |text: &str, want: bool| assert_eq!(is_address_list(text), want, "{text:?}");
        check("*", true);
        check("10.0.0.1,node2", true);
        check("10.0.*", true);
        check("10.0.0.0/24", true);
        check("10.0.0.0/32,10.0.0.0/1", true);
        check("10.0.0.0/33", false);
        check("10.0.0.0/0", false);
        check("10.0.0.0/", false);
        check("fe80::/64", false);
        check("fe80::1", true);
        check("fe80::1%eth0", true);
        check("a_b", false);
        check("-a", false);
        check("300.1.1.1", true); // a host name by stock's reading
        check("a..b", false);
        check("/dir(10.0.0.1|node2),/other(*)", true);
        check("/dir(", false);
        check("/dir", false);
        check("dir(1.1.1.1)", false);
    }

    #[test]
    fn who_is_let_in_by_address() {
        let check = |allow: Option<&str>, reject: Option<&str>, want: bool| {
            let client = "10.1.2.3".parse().unwrap();
            assert_eq!(
                admits(allow, reject, client, &[("own", true), ("other", false)].into()),
                want,
                "{allow:?} {reject:?}"
            );
        };
        check(None, None, true);
        for allow in ["*", "10.1.*", "1.1.1.1,10.1.2.3", "10.1.2.0/24", "10.1.2.3/32", "node1,own"]
        {
            check(Some(allow), None, true);
            check(Some(allow), Some("10.1.3.*,10.1.3.0/24,other"), true);
            check(Some(allow), Some(allow), false);
            // It may be this client's name.
            check(Some(allow), Some("node1"), false);
            check(Some(allow), Some("10.001.002.003"), false);
        }
        for allow in ["10.1.3.*", "10.1.3.0/24", "node1", "/dir(10.1.2.3)", "fe80::1"] {
            check(Some(allow), None, false);
        }
        assert!(admits(Some("*"), Some("10.0.0.0/8"), "fe80::1".parse().unwrap(), &[].into()));
    }
}
