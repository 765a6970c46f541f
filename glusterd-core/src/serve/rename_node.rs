//! Another name for a node: the command of `cli/rename_node.rs` for those who give it.

use super::commands::{Commands, GivenCommand};
use crate::cli::RENAME_NODE;
use crate::model::Refusal;
use crate::store::history::ChangeAuthor;
use serde::{Deserialize, Serialize};

/// What a renaming comes to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRenaming {
    /// `false`: it was only asked what would change.
    pub is_done: bool,
    /// Bricks that have the new name.
    pub bricks: usize,
    /// The volumes that they are of.
    pub volumes: Vec<String>,
}

impl GivenCommand {
    /// With `yes` off it only looks.
    pub fn renaming(old: &str, new: &str, yes: bool) -> GivenCommand {
        let pairs = [("old", old), ("new", new), ("yes", if yes { "1" } else { "0" })];
        GivenCommand::own(&RENAME_NODE, format!("node rename {old} {new}"), &pairs)
    }
}

impl Commands {
    /// Gives the node its name, or with `yes` off says what would change.
    ///
    /// # Errors
    /// It cannot be done; the text says why.
    pub async fn rename_node(
        &self,
        author: &ChangeAuthor,
        old: &str,
        new: &str,
        yes: bool,
    ) -> Result<NodeRenaming, Refusal> {
        let given = GivenCommand::renaming(old, new, yes);
        let reply = match yes {
            true => self.give(author, &given).await?,
            false => self.look(&ChangeAuthor::default(), &given).await?,
        };
        let volumes = reply.str("volumes").unwrap_or_default().split_whitespace();
        Ok(NodeRenaming {
            is_done: yes,
            bricks: reply.int("bricks").unwrap_or(0),
            volumes: volumes.map(str::to_owned).collect(),
        })
    }
}
