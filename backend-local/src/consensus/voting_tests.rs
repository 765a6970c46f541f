use super::*;
use crate::consensus::raft_types::LeaderId;

const ME: u64 = 1;

fn id(term: u64, index: u64) -> LogId {
    LogId { leader_id: LeaderId { term, node_id: 2 }, index }
}

fn vote(term: u64) -> Vote {
    Vote { leader_id: LeaderId { term, node_id: 3 }, committed: false }
}

fn report(committed: u64, last: u64, copied: bool) -> MemberReport {
    let form = |index| Some(LogIdForm::from(&id(1, index)));
    MemberReport { committed: form(committed), last: form(last), vote: None, copied }
}

fn started(voters: u64, copied: bool) -> VotingState {
    VotingState {
        note: VotingNote { copied, ..VotingNote::default() },
        started_at: Instant::now(),
        report_timeout: REPORT_TIMEOUT,
        configs: Some(vec![(1..=voters).collect()]),
        reports: BTreeMap::new(),
        is_distrusted: false,
    }
}

/// Whether a log that ends at `last` may lead so long after the start.
fn leads(state: &VotingState, last: u64, after: Duration) -> bool {
    state.may_lead(ME, &vote(9), Some(id(1, last)), state.started_at + after)
}

const LATER: Duration = Duration::from_secs(60);

#[test]
fn nobody_leads_before_the_others_were_asked() {
    let mut state = started(3, false);
    assert!(!leads(&state, 50, Duration::ZERO));
    // Who does not answer is not waited for.
    assert!(leads(&state, 50, REPORT_TIMEOUT));
    state.record(ME, Some(id(1, 50)), 2, report(40, 50, false));
    assert!(!leads(&state, 50, Duration::ZERO));
    state.record(ME, Some(id(1, 50)), 3, report(40, 50, false));
    assert!(leads(&state, 50, Duration::ZERO));
}

#[test]
fn an_older_log_than_the_committed_one_never_leads() {
    let mut state = started(3, false);
    assert!(state.record(ME, Some(id(1, 50)), 2, report(60, 61, false)));
    assert!(!leads(&state, 59, LATER));
    assert!(leads(&state, 60, LATER));
    // The end of the longest log may be committed, too; it is preferred for a while.
    assert!(!leads(&state, 60, REPORT_TIMEOUT));
    assert!(leads(&state, 61, REPORT_TIMEOUT));
    // A later term is newer whatever its length.
    assert!(state.may_lead(ME, &vote(9), Some(id(2, 55)), state.started_at + LATER));
}

#[test]
fn a_copy_votes_once_nothing_can_be_unknown() {
    let check = |voters: u64, answers: &[(u64, bool)], votes: bool| {
        let mut state = started(voters, true);
        for (from, copied) in answers {
            state.record(ME, Some(id(1, 50)), *from, report(60, 61, *copied));
        }
        assert_eq!(leads(&state, 61, LATER), votes, "{voters}: {answers:?}");
        // What may have been confirmed with its help is not given up.
        assert!(!leads(&state, 60, LATER), "{voters}: {answers:?}");
    };
    check(3, &[], false);
    check(3, &[(2, false)], false);
    check(3, &[(2, false), (3, false)], true);
    check(3, &[(2, true), (3, true)], true);
    check(5, &[(2, false), (3, false)], false);
    check(5, &[(2, false), (3, false), (4, false)], true);
    check(5, &[(2, false), (3, false), (4, true)], false);
    check(5, &[(2, false), (3, true), (4, true), (5, true)], true);
}

#[test]
fn trouble_names_the_reason() {
    let dir = Path::new("/var/lib/x");
    let reports =
        |state: &VotingState| state.note.problem(dir, Some(id(1, 50))).unwrap_or_default();
    let mut state = started(3, false);
    assert_eq!(reports(&state), "");
    state.record(ME, Some(id(1, 50)), 2, report(60, 60, false));
    assert!(reports(&state).contains("end with change 50"), "{}", reports(&state));
    state.note.copied = true;
    assert!(reports(&state).contains("/var/lib/x is a copy"), "{}", reports(&state));
    state.note.diverged_at = Some(44);
    assert!(reports(&state).contains("without changes 44 to 50"), "{}", reports(&state));
}
