//! `system:: execute` and `system:: copy file`: what the tools of events, geo-replication and the mount broker
//! do on all nodes.
//!
//! Facts: glusterd-geo-rep.c:2378-2600, :5195-5500 (v10.3). A node that is down is left out.

use super::common::{COMMIT, CommandArgs, all_done, blamed, done_here};
use crate::model::Refusal;
use crate::ops::{Access, Commit, NodeError, Operation, PlanContext, ReadSharedFile, RunProgram};
use crate::rpc::Dict;
use async_trait::async_trait;

/// Words of one command; the CLI's own limit is far below.
const ARGUMENTS_MAX: usize = 4096;

fn exclusive() -> Access {
    Access::Exclusive("system::".to_owned())
}

/// SYS_EXEC: a program of the installed release, on every node.
impl RunProgram {
    pub fn parse(dict: &Dict) -> Result<RunProgram, Refusal> {
        let args = CommandArgs(dict);
        let program = args.text("command", "gsync peer command was not specified")?;
        let count = dict.int::<usize>("cmd_args_count").unwrap_or(0);
        if count > ARGUMENTS_MAX {
            return Err(Refusal::handler("Too many arguments in one command"));
        }
        let argument = |at: usize| {
            args.text(&format!("cmd_arg_{at}"), &format!("Unable to get cmd_arg_{at} in dict"))
        };
        let arguments = (1..=count).map(argument).collect::<Result<_, _>>()?;
        Ok(RunProgram { program, arguments })
    }
}

#[async_trait]
impl Operation for RunProgram {
    fn access(&self) -> Access {
        exclusive()
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        if self.program.contains('/') {
            return Err(Refusal::staged("invalid command name"));
        }
        let mut count = 0u64;
        for (node, output) in cx.ask_all(cx.alive(), self.clone()).await {
            let output = match output {
                Ok(output) => output,
                // The tools see from the output which nodes are missing.
                Err(NodeError::NoResponse(_)) => continue,
                Err(error) => return Err(blamed(cx.view, node, &error, COMMIT)),
            };
            for line in output.lines() {
                count += 1;
                reply.set_str(format!("output_{count}"), line);
            }
        }
        if count > 0 {
            reply.set_int("output_count", count);
        }
        reply.set_str("glusterd_workdir", cx.node.workdir.display().to_string());
        Ok(None)
    }
}

/// COPY_FILE: from this node's working directory to the same place on all others.
impl ReadSharedFile {
    pub fn parse(dict: &Dict) -> Result<ReadSharedFile, Refusal> {
        Ok(ReadSharedFile { source: CommandArgs(dict).text("source", "command unsuccessful")? })
    }
}

#[async_trait]
impl Operation for ReadSharedFile {
    fn access(&self) -> Access {
        exclusive()
    }

    async fn run(&self, cx: &PlanContext<'_>, _: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let file = done_here(cx, self.clone()).await?;
        let others = cx.alive().into_iter().filter(|node| *node != cx.view.me).collect();
        all_done(cx.view, cx.ask_all(others, file).await, COMMIT)?;
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ops::scripted::ScriptedNodes;
    use crate::ops::{NodeRequest, NodeResponse, SharedFile};
    use crate::store::View;
    use crate::supervise::sample;

    fn two_nodes() -> View {
        let mut view = sample::with_other(sample::view(vec![]));
        view.alive.insert(sample::OTHER);
        view
    }

    #[test]
    fn a_program_runs_on_every_living_node() {
        let view = two_nodes();
        let mut dict = Dict::new();
        dict.set_str("command", "eventsapi.py");
        dict.set_int("cmd_args_count", 1u32);
        dict.set_str("cmd_arg_1", "node-status");
        let run = RunProgram::parse(&dict).unwrap();
        let check = |other: NodeResponse, want: Result<&str, &str>| {
            let nodes = ScriptedNodes::new(|node, _| match node {
                sample::ME => NodeResponse::Text("x\ny\n".into()),
                _ => other.clone(),
            });
            let mut reply = Dict::new();
            let result = nodes.run(&run, &view, &mut reply).map(|_| reply.str("output_3"));
            let expected = want.map(Some).map_err(str::to_owned);
            assert_eq!(result.map_err(|no| no.text), expected);
            let request = NodeRequest::from(run.clone());
            let want = [(sample::ME, request.clone()), (sample::OTHER, request)];
            assert_eq!(nodes.asked(), want);
        };
        check(NodeResponse::Text("z".into()), Ok("z"));
        let no = NodeResponse::Refused { text: "gone".into(), errno: 0 };
        check(no, Err("Commit failed on other. Error: gone"));
        dict.set_str("command", "../sh");
        let program = RunProgram::parse(&dict).unwrap();
        let refusal = ScriptedNodes::silent().run(&program, &view, &mut Dict::new()).unwrap_err();
        assert_eq!(refusal.text, "invalid command name");
    }

    /// A file that a node may lack is no success.
    #[test]
    fn a_copy_that_is_not_certain_fails() {
        let view = two_nodes();
        let copy = ReadSharedFile { source: "events/x".into() };
        let file = SharedFile { path: "events/x".into(), mode: 0o600, bytes: vec![1] };
        let check = |written: NodeResponse, want: Result<(), &str>| {
            let nodes = ScriptedNodes::new(|_, request| match request {
                NodeRequest::ReadShared(_) => NodeResponse::File(file.clone()),
                _ => written.clone(),
            });
            let result = nodes.run(&copy, &view, &mut Dict::new());
            assert_eq!(result.map(drop).map_err(|no| no.text), want.map_err(str::to_owned));
            let requests = [
                (sample::ME, NodeRequest::from(copy.clone())),
                (sample::OTHER, NodeRequest::from(file.clone())),
            ];
            assert_eq!(nodes.asked(), requests);
        };
        check(NodeResponse::Done, Ok(()));
        check(NodeResponse::Silent("away".into()), Err("Commit failed on other. Error: away"));
    }
}
