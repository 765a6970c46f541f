//! Reads: one revision for all keys of an answer, whatever its size.
//!
//! The first page fixes the revision, the following ones ask for it. Compaction between two pages
//! of one listing starts it anew, a few times. A watch's snapshot reads its revision before
//! the first page, and the watch begins it anew.

use crate::core::{EtcdCore, KeyValues, entry_of, raw};
use crate::pool::CallKind;
use coord_api::{
    Consistency, Entry, Error, ErrorKind, Key, Prefix, ReadOpts, Result, Revision,
    SNAPSHOT_TIMEOUT, Snapshot, Space,
};
use etcd_client::{GetOptions, TxnOp};
use std::collections::HashSet;
use std::time::Duration;
use tokio::time::Instant;

/// Keys of one transaction; etcd allows 128 operations.
const KEYS_AT_ONCE: usize = 100;
/// Keys of the first page; later ones are sized by what the last one weighed.
const FIRST_PAGE: usize = 128;
const PAGE: (usize, usize) = (16, 4096);
/// Bytes a page should have.
const PAGE_BYTES: usize = 4 << 20;
/// What has come of a late page is lost, so its next limit is much longer.
const LIMIT_GROWTH: u32 = 8;
/// Listings begun anew because of compaction.
const RESTARTS: usize = 4;

/// What the pages of one listing have in common.
struct Listing<'a> {
    space: &'a Space,
    /// The first key that is not listed.
    end: Vec<u8>,
    revision: Revision,
    limit: PageLimit,
    /// The keys in the pages so far that this backend has not written.
    junk: HashSet<Vec<u8>>,
}

impl Listing<'_> {
    fn new(space: &Space, end: Vec<u8>, revision: Revision, limit: PageLimit) -> Listing<'_> {
        Listing { space, end, revision, limit, junk: HashSet::new() }
    }
}

/// How long the pages of a listing may take.
enum PageLimit {
    /// All of them, as the caller has asked.
    Until(Instant),
    /// Each of them. After a page that was late it is longer: a narrow link looks like a dead connection until a page is whole.
    /// `end`: for all of them, if the caller has named one.
    Growing { each: Duration, end: Option<Instant> },
}

impl EtcdCore {
    pub async fn get_many(&self, keys: &[Key], opts: ReadOpts) -> Result<Snapshot> {
        let deadline = self.deadline(opts.timeout);
        for key in keys {
            self.kind_of(key.space(), deadline).await?;
        }
        let mut sorted: Vec<&Key> = keys.iter().collect();
        sorted.sort();
        sorted.dedup();
        for _ in 0..RESTARTS {
            match self.get_sorted(&sorted, opts.consistency, deadline).await {
                Err(error) if is_compacted(&error) => continue,
                other => return other,
            }
        }
        Err(Error::none(ErrorKind::Overloaded).because("compacted again and again"))
    }

    async fn get_sorted(
        &self,
        keys: &[&Key],
        consistency: Consistency,
        deadline: Instant,
    ) -> Result<Snapshot> {
        let mut entries = Vec::new();
        let mut chunks = keys.chunks(KEYS_AT_ONCE);
        let first = chunks.next().unwrap_or(&[]);
        let ops = |keys: &[&Key], options: GetOptions| -> Vec<(Vec<u8>, GetOptions)> {
            keys.iter().map(|key| (self.layout.key(key).into_bytes(), options.clone())).collect()
        };
        let (ranges, revision) =
            self.consistent(ops(first, GetOptions::new()), consistency, deadline).await?;
        gather(&mut entries, first, ranges);
        for chunk in chunks {
            let fixed = GetOptions::new().with_revision(raw(revision.0));
            let ranges = ops(chunk, fixed).into_iter().map(to_op).collect();
            let (ranges, _) = self.read(CallKind::Read, ranges, deadline).await?;
            gather(&mut entries, chunk, ranges);
        }
        self.seen.raise(revision);
        Ok(Snapshot { entries, revision })
    }

    /// Reads as fresh as asked for: from one server's own state if that is fresh enough.
    async fn consistent(
        &self,
        gets: Vec<(Vec<u8>, GetOptions)>,
        consistency: Consistency,
        deadline: Instant,
    ) -> Result<(Vec<KeyValues>, Revision)> {
        let floor = match consistency {
            Consistency::Linearizable => None,
            Consistency::Session => Some(self.seen.get()),
            Consistency::NotOlderThan(revision) => Some(revision),
        };
        if let Some(floor) = floor {
            let local =
                gets.iter().cloned().map(|(key, get)| to_op((key, get.with_serializable())));
            // An empty transaction would go through the quorum: read anything.
            let anything =
                (self.id_key.clone().into_bytes(), GetOptions::new().with_serializable());
            let local = local.chain([to_op(anything)]).collect();
            match self.read(CallKind::Local, local, deadline).await {
                Ok((mut ranges, revision)) if revision >= floor => {
                    ranges.pop();
                    return Ok((ranges, revision));
                }
                Err(error) if error.kind != ErrorKind::Unavailable => return Err(error),
                _ => {}
            }
        }
        let anything = (self.id_key.clone().into_bytes(), GetOptions::new().with_count_only());
        let ops = gets.into_iter().chain([anything]).map(to_op).collect();
        let (mut ranges, revision) = self.read(CallKind::Read, ops, deadline).await?;
        ranges.pop();
        match consistency {
            Consistency::NotOlderThan(wanted) if revision < wanted => {
                Err(ErrorKind::FutureRevision.into())
            }
            _ => Ok((ranges, revision)),
        }
    }

    pub async fn list_page(
        &self,
        prefix: &Prefix,
        after: Option<&Key>,
        limit: usize,
        opts: ReadOpts,
    ) -> Result<(Snapshot, bool)> {
        let deadline = self.deadline(opts.timeout);
        self.kind_of(prefix.space(), deadline).await?;
        for _ in 0..RESTARTS {
            match self.list_once(prefix, after, limit, opts, deadline).await {
                Err(error) if is_compacted(&error) => continue,
                other => {
                    other.iter().for_each(|(snapshot, _)| self.seen.raise(snapshot.revision));
                    return other;
                }
            }
        }
        Err(Error::none(ErrorKind::Overloaded).because("compacted again and again"))
    }

    async fn list_once(
        &self,
        prefix: &Prefix,
        after: Option<&Key>,
        limit: usize,
        opts: ReadOpts,
        deadline: Instant,
    ) -> Result<(Snapshot, bool)> {
        let consistency = opts.consistency;
        let (mut start, end) = self.layout.range(prefix);
        if let Some(after) = after {
            start = start.max(beyond(self.layout.key(after).as_bytes()));
        }
        if start >= end || limit == 0 {
            let (_, revision) = self.consistent(Vec::new(), consistency, deadline).await?;
            return Ok((Snapshot { entries: Vec::new(), revision }, limit == 0 && start < end));
        }
        // One key more than asked for tells whether there are more.
        let room = limit.saturating_add(1);
        let (space, page) = (prefix.space(), FIRST_PAGE.min(room));
        // Who waits longer than usual expects much, and is not to be sent from one server to the next for a page that is late.
        let (mut listing, first) = if opts.timeout > Some(self.opts.request_timeout) {
            let (_, revision) = self.consistent(Vec::new(), consistency, deadline).await?;
            let limit = PageLimit::Growing { each: self.pool.detect(), end: Some(deadline) };
            let mut listing = Listing::new(space, end, revision, limit);
            let first = self.page_at(&mut listing, start, page).await?;
            (listing, first)
        } else {
            let first = GetOptions::new().with_range(end.clone()).with_limit(page as i64);
            let (ranges, revision) =
                self.consistent(vec![(start, first)], consistency, deadline).await?;
            let listing = Listing::new(space, end, revision, PageLimit::Until(deadline));
            (listing, ranges.into_iter().next().unwrap_or_default())
        };
        let mut entries = self.with_later_pages(&mut listing, first, room).await?;
        let more = entries.len() > limit;
        entries.truncate(limit);
        Ok((Snapshot { entries, revision: listing.revision }, more))
    }

    /// A whole space as of now, for a watch, and the keys in its range that are none of ours. It may take minutes on a narrow link.
    pub async fn snapshot(&self, space: &Space) -> Result<(Snapshot, HashSet<Vec<u8>>)> {
        let deadline = self.deadline(None);
        self.kind_of(space, deadline).await?;
        let (_, revision) =
            self.consistent(Vec::new(), Consistency::Linearizable, deadline).await?;
        let (start, end) = self.layout.range(&Prefix::all(space));
        let limit = PageLimit::Growing { each: self.pool.detect(), end: None };
        let mut listing = Listing::new(space, end, revision, limit);
        let first = self.page_at(&mut listing, start, FIRST_PAGE).await?;
        let entries = self.with_later_pages(&mut listing, first, usize::MAX).await?;
        Ok((Snapshot { entries, revision }, listing.junk))
    }

    /// The entries of the first page and of those that follow it, `room` at most.
    async fn with_later_pages(
        &self,
        listing: &mut Listing<'_>,
        mut range: KeyValues,
        mut room: usize,
    ) -> Result<Vec<Entry>> {
        let (mut entries, mut page) = (Vec::new(), FIRST_PAGE.min(room));
        loop {
            let full = range.len() >= page;
            let weight: usize = range.iter().map(|kv| kv.key.len() + kv.value.len() + 64).sum();
            let last = range.last().map(|kv| beyond(&kv.key));
            room = room.saturating_sub(range.len());
            let count = range.len();
            for kv in range {
                match self.layout.parse(listing.space, &kv.key) {
                    Some(key) => entries.push(entry_of(key, kv)),
                    None => drop(listing.junk.insert(kv.key)),
                }
            }
            let (Some(next), true) = (last, full && room > 0) else { return Ok(entries) };
            page = (PAGE_BYTES / (weight / count).max(1)).clamp(PAGE.0, PAGE.1).min(room);
            range = self.page_at(listing, next, page).await?;
        }
    }

    /// A page as of an older revision, from whichever server.
    async fn page_at(
        &self,
        listing: &mut Listing<'_>,
        start: Vec<u8>,
        page: usize,
    ) -> Result<KeyValues> {
        let options = GetOptions::new()
            .with_range(listing.end.clone())
            .with_limit(page as i64)
            .with_revision(raw(listing.revision.0));
        let get = vec![to_op((start, options))];
        let (ranges, _) = match &mut listing.limit {
            PageLimit::Until(deadline) => self.read(CallKind::Read, get, *deadline).await?,
            PageLimit::Growing { each, end } => self.read_patiently(get, each, *end).await?,
        };
        Ok(ranges.into_iter().next().unwrap_or_default())
    }

    /// Reads again with a longer `limit` whenever that is over, from the next server if there is one.
    async fn read_patiently(
        &self,
        gets: Vec<TxnOp>,
        limit: &mut Duration,
        end: Option<Instant>,
    ) -> Result<(Vec<KeyValues>, Revision)> {
        loop {
            let until = Instant::now() + *limit;
            let is_last = *limit >= SNAPSHOT_TIMEOUT || end.is_some_and(|end| end <= until);
            let until = end.map_or(until, |end| end.min(until));
            match self.read(CallKind::Snapshot, gets.clone(), until).await {
                Err(error) if error.kind == ErrorKind::Timeout && !is_last => {
                    *limit = (*limit * LIMIT_GROWTH).min(SNAPSHOT_TIMEOUT);
                }
                read => return read,
            }
        }
    }
}

/// The least key greater than this one.
fn beyond(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

fn to_op((key, options): (Vec<u8>, GetOptions)) -> TxnOp {
    TxnOp::get(key, Some(options))
}

fn gather(entries: &mut Vec<Entry>, keys: &[&Key], ranges: Vec<KeyValues>) {
    for (key, range) in keys.iter().zip(ranges) {
        entries.extend(range.into_iter().map(|kv| entry_of((*key).clone(), kv)));
    }
}

fn is_compacted(error: &Error) -> bool {
    matches!(error.kind, ErrorKind::Compacted { .. })
}
