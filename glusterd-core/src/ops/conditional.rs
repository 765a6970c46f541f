//! A command that is carried out only while a condition holds.

use super::command::{Access, Commit, Operation, PlanContext};
use crate::model::Refusal;
use crate::rpc::Dict;
use crate::store::View;
use async_trait::async_trait;

/// The condition is asked each time that the command is planned, with the view that it is planned from.
pub struct Conditional<C> {
    pub operation: Box<dyn Operation>,
    pub condition: C,
}

#[async_trait]
#[deny(clippy::missing_trait_methods)]
impl<C: Fn(&View) -> Result<(), Refusal> + Send + Sync> Operation for Conditional<C> {
    fn access(&self) -> Access {
        self.operation.access()
    }

    fn ignores_quorum(&self) -> bool {
        self.operation.ignores_quorum()
    }

    fn moves_files(&self) -> bool {
        self.operation.moves_files()
    }

    fn needs_node_that_has_just_gone(&self) -> bool {
        self.operation.needs_node_that_has_just_gone()
    }

    fn can_do_without_lost_node(&self) -> bool {
        self.operation.can_do_without_lost_node()
    }

    fn locks(&self) -> Vec<String> {
        self.operation.locks()
    }

    fn is_continuation(&self) -> bool {
        self.operation.is_continuation()
    }

    fn tries_again(&self, refusal: &Refusal) -> bool {
        self.operation.tries_again(refusal)
    }

    fn patience(&self) -> std::time::Duration {
        self.operation.patience()
    }

    async fn look_again(&self, cx: &PlanContext<'_>, commit: &Commit) -> Result<(), Refusal> {
        self.operation.look_again(cx, commit).await
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        (self.condition)(cx.view)?;
        self.operation.run(cx, reply).await
    }
}
