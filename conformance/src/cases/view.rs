//! The view recipe: a copy that is always one state, and never older than before (W2-W13).

use crate::Dice;
use crate::case::{CaseClient, cases, eventually, key, slack, within};
use crate::harness::Fault;
use coord_api::{CoordinatorExt, Error, ErrorKind, Key, Prefix, PrefixView, ReadOpts, Space, Txn};
use std::collections::BTreeMap;

async fn put(client: &CaseClient, key: &Key, value: &str) -> Result<(), Error> {
    client.txn(Txn::new().put(key, value.to_owned())).await.map(drop)
}

fn value(view: &PrefixView, key: &Key) -> Option<String> {
    let image = view.image();
    let entry = image.entries().find(|entry| entry.key == *key)?;
    Some(String::from_utf8_lossy(&entry.value).into_owned())
}

async fn equals_list(view: &PrefixView, client: &CaseClient, space: &Space) -> Result<bool, Error> {
    let all = client.list(&Prefix::all(space), ReadOpts::default()).await?;
    Ok(view.image().entries().eq(all.entries.iter()))
}

cases! { view;
    [W1 W7] fn opens_with_a_whole_state(cx) {
        let (client, space) = cx.start().await?;
        for i in 0..1200 / 100 {
            let names = (0..100).map(|n| key(&space, &format!("k{i:02}.{n:02}")));
            client.txn(names.fold(Txn::new(), |txn, k| txn.put(&k, "v"))).await?;
        }
        let view = PrefixView::open(&client.c, &Prefix::all(&space), cx.timing.short * slack()).await?;
        assert_eq!(view.image().entries().count(), 1200);
    }

    [K6] fn undeclared_space_is_an_error(cx) {
        let client = cx.open().await?;
        let nowhere = Prefix::all(&Space::new("nowhere")?);
        let answer = PrefixView::open(&client.c, &nowhere, cx.timing.short * slack()).await;
        assert_eq!(answer.map(drop).map_err(|e| e.kind), Err(ErrorKind::UnknownSpace));
    }

    /// Whatever a follower skips, the differences add up.
    [W2 W8] fn differences_add_up(cx) {
        let (client, space) = cx.start().await?;
        let writer = cx.open().await?;
        let view = PrefixView::open(&client.c, &Prefix::all(&space), cx.timing.short * slack()).await?;
        let (mut follow, mut state) = (view.follow(), BTreeMap::new());
        let moved = space.clone();
        let seed = cx.seed;
        let writing = tokio::spawn(async move {
            let mut dice = Dice::new(seed);
            for i in 0..200 {
                let k = key(&moved, &format!("k{}", dice.below(6)));
                let txn = if dice.chance(30) { Txn::new().delete(&k) } else { Txn::new().put(&k, i.to_string()) };
                writer.txn(txn).await?;
            }
            put(&writer, &key(&moved, "last"), "v").await
        });
        while !state.contains_key("last") {
            let diff = within(cx.timing.short, "a difference", follow.next()).await;
            let diff = diff.expect("the view goes on");
            for entry in diff.removed {
                assert!(state.remove(entry.key.name()).is_some(), "{} was not there", entry.key);
            }
            for (before, after) in diff.changed {
                let old = state.insert(after.key.name().to_owned(), after.version);
                assert_eq!(old, Some(before.version), "{}", after.key);
            }
            for entry in diff.added {
                let old = state.insert(entry.key.name().to_owned(), entry.version);
                assert_eq!(old, None, "{} was there", entry.key);
            }
        }
        writing.await.expect("no panic")?;
        let all = client.list(&Prefix::all(&space), ReadOpts::default()).await?;
        let listed = all.entries.iter().map(|e| (e.key.name().to_owned(), e.version)).collect();
        assert_eq!(state, listed);
    }

    [W3 T1] fn images_are_whole(cx) {
        let (client, space) = cx.start().await?;
        let writer = cx.open().await?;
        let view = PrefixView::open(&client.c, &Prefix::all(&space), cx.timing.short * slack()).await?;
        let pair = (key(&space, "x"), key(&space, "y"));
        let writing = tokio::spawn(async move {
            for i in 0..100 {
                let value = i.to_string();
                writer.txn(Txn::new().put(&pair.0, value.clone()).put(&pair.1, value)).await?;
            }
            Ok::<(), Error>(())
        });
        while !writing.is_finished() {
            let image = view.image();
            let values: Vec<_> = image.entries().map(|entry| &entry.value).collect();
            assert!(values.is_empty() || (values.len() == 2 && values[0] == values[1]), "{values:?}");
            tokio::task::yield_now().await;
        }
        writing.await.expect("no panic")?;
    }

    [W12 W13] needs [Proxy] fn outlives_its_connection(cx) {
        let (writer, space) = cx.start().await?;
        let client = cx.open().await?;
        let k = key(&space, "k");
        put(&writer, &k, "before").await?;
        let view = PrefixView::open(&client.c, &Prefix::all(&space), cx.timing.short * slack()).await?;
        // Another handle's write: its server may have it later than the writer's (W7).
        let there = || async { value(&view, &k).as_deref() == Some("before") };
        eventually(cx.timing.short, "the first value", there).await;
        let mut follow = view.follow();
        follow.next().await;
        cx.inject(Fault::CutClient(client.id)).await?;
        put(&writer, &k, "meanwhile").await?;
        tokio::time::sleep(cx.timing.detect).await;
        assert_eq!(value(&view, &k).as_deref(), Some("before"), "kept while the watch is lost");
        cx.heal().await?;
        let limit = cx.timing.detect + 4 * cx.timing.short;
        let diff = within(limit, "the difference", follow.next()).await.expect("goes on");
        assert_eq!(diff.changed.len(), 1);
        let same = || async { equals_list(&view, &writer, &space).await.unwrap_or(false) };
        eventually(limit, "current again", same).await;
    }

    [G5] fn ends_with_its_handle(cx) {
        let (client, space) = cx.start().await?;
        put(&client, &key(&space, "k"), "v").await?;
        let view = PrefixView::open(&client.c, &Prefix::all(&space), cx.timing.short * slack()).await?;
        let mut follow = view.follow();
        follow.next().await;
        client.close().await?;
        assert_eq!(within(cx.timing.short, "the end", follow.next()).await, None);
        assert_eq!(view.image().entries().count(), 1, "the last state stays");
    }
}
