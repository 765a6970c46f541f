//! Version and roles of the servers, by the one four-letter word that is open by default: `srvr`.
//! Where an administrator has closed it, nothing is known of the servers, and all of them are used.

use coord_api::{
    Member, Result, ServerProblem, TlsFiles, check_cluster_size, connect_to_any, connect_with_tls,
};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

const NO_QUORUM: &str = "not currently serving";
const ANSWER_MAX: u64 = 64 << 10;

/// Longest wait for a server's answer where a caller waits as well.
pub(crate) const SHORT_PATIENCE: Duration = Duration::from_millis(500);

/// The hosts without those that run by themselves, if the others could be an ensemble without them. Such a server may
/// have a copy of all nodes, and the crate would choose it by chance.
///
/// # Errors
/// `Unavailable`: all run by themselves.
pub(crate) async fn in_ensemble(hosts: &[String], tls: Option<&TlsFiles>) -> Result<Vec<String>> {
    let Err(error) = check_cluster_size(1, hosts.len()) else { return Ok(hosts.to_vec()) };
    let answers = ask_all(hosts, tls, SHORT_PATIENCE).await;
    let is_alone =
        |text: &Option<String>| problem(text.as_deref()) == Some(ServerProblem::OtherCluster);
    let others = hosts.iter().zip(&answers).filter(|(_, text)| !is_alone(text));
    let others: Vec<String> = others.map(|(host, _)| host.clone()).collect();
    if others.is_empty() { Err(error) } else { Ok(others) }
}

/// `patience`: a server that takes longer is silent.
pub(crate) async fn probe(
    hosts: &[String],
    tls: Option<&TlsFiles>,
    patience: Duration,
) -> (String, Vec<Member>) {
    let answers = ask_all(hosts, tls, patience).await;
    let version = answers.iter().flatten().find_map(|text| version(text)).unwrap_or_default();
    // Silence says nothing where no server answers this question.
    let tells = |text: &String| leads(text).is_some() || text.contains(NO_QUORUM);
    let is_judged = hosts.len() > 1 && answers.iter().flatten().any(tells);
    let member = |(host, text): (&String, &Option<String>)| Member {
        name: host.clone(),
        address: Some(host.clone()),
        leader: text.as_deref().and_then(leads),
        problem: problem(text.as_deref()).filter(|_| is_judged),
    };
    (version, hosts.iter().zip(&answers).map(member).collect())
}

async fn ask_all(
    hosts: &[String],
    tls: Option<&TlsFiles>,
    patience: Duration,
) -> Vec<Option<String>> {
    let asking = async |host: &str| match tls {
        Some(files) => ask(connect_with_tls(host, files).await?).await,
        None => ask(connect_to_any(host).await.ok()?).await,
    };
    let asked: Vec<_> = hosts.iter().map(|host| timeout(patience, asking(host))).collect();
    let answers = futures_util::future::join_all(asked).await;
    answers.into_iter().map(|answer| answer.ok().flatten()).collect()
}

async fn ask(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> Option<String> {
    stream.write_all(b"srvr").await.ok()?;
    stream.flush().await.ok()?;
    let mut bytes = Vec::new();
    // The server may close the connection without ending TLS.
    let _what_has_come_counts = stream.take(ANSWER_MAX).read_to_end(&mut bytes).await;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

/// Of one of several servers.
fn problem(answer: Option<&str>) -> Option<ServerProblem> {
    match answer {
        None => Some(ServerProblem::Silent),
        Some(text) if text.contains(NO_QUORUM) => Some(ServerProblem::NoQuorum),
        Some(text) => text.contains("Mode: standalone").then_some(ServerProblem::OtherCluster),
    }
}

/// From `Zookeeper version: 3.8.0-..., built on ...`.
fn version(text: &str) -> Option<String> {
    let rest = text.lines().find_map(|line| line.strip_prefix("Zookeeper version: "))?;
    Some(rest.split(['-', ',']).next()?.to_owned())
}

fn leads(text: &str) -> Option<bool> {
    let mode = text.lines().find_map(|line| line.strip_prefix("Mode: "))?;
    Some(matches!(mode.trim(), "leader" | "standalone"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answer_of_3_8() {
        let text =
            "Zookeeper version: 3.8.0-${mvngit.commit.id}, built on 2022-03-10\nMode: follower\n";
        assert_eq!(version(text).as_deref(), Some("3.8.0"));
        assert_eq!(leads(text), Some(false));
        assert_eq!((version("x"), leads("x")), (None, None));
    }
}
