//! Finds out that a node below the namespace's root was deleted. None ever is but by hand.

use crate::conn::Conn;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use zookeeper_client::Error as Raw;

#[derive(Default)]
pub(crate) struct SpaceFolders {
    /// By name, the zxid that has created each; `None`: this user may not know it.
    created: BTreeMap<String, Option<i64>>,
    /// The zxid that had last created or deleted one at the last look.
    changed: Option<i64>,
    lost: Option<String>,
}

impl SpaceFolders {
    /// Takes one request while none is created or deleted.
    ///
    /// # Errors
    /// Those of the client; nothing is noted then.
    pub async fn look(&mut self, conn: &Conn, root: &str) -> Result<(), Raw> {
        let (names, stat) = conn.client.get_children(root).await?;
        if self.changed == Some(stat.pzxid) {
            return Ok(());
        }
        let paths = Vec::from_iter(names.iter().map(|name| format!("{root}/{name}")));
        let stats = join_all(paths.iter().map(|path| conn.client.check_stat(path))).await;
        let mut now = BTreeMap::new();
        for (name, stat) in names.into_iter().zip(stats) {
            match stat {
                Ok(stat) => now.extend(stat.map(|stat| (name, Some(stat.czxid)))),
                Err(Raw::NoAuth) => now.extend([(name, None)]),
                Err(error) => return Err(error),
            }
        }
        let is_lost = |(name, before): &(&String, &Option<i64>)| {
            now.get(*name).is_none_or(|now| now.zip(**before).is_some_and(|(a, b)| a != b))
        };
        let missing = self.created.iter().find(is_lost).map(|(name, _)| name.clone());
        self.lost = self.lost.take().or(missing);
        (self.created, self.changed) = (now, Some(stat.pzxid));
        Ok(())
    }

    /// The first one that was deleted. It stays lost when another handle makes it again: what this one knows of its keys is void.
    pub fn lost(&self) -> Option<&str> {
        self.lost.as_deref()
    }
}
