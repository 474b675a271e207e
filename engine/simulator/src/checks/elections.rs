//! Checks that each term has at most one leader, which holds everything committed before.

use std::collections::BTreeMap;

use quorumbench_protocols::NodeId;

use super::agreement::Chosen;
use super::logs::Logs;
use super::property;
use super::violation::Violation;
use crate::checked_protocol::NodeView;

/// Checks Raft's election safety and leader completeness (paper, figure 3).
#[derive(Debug)]
pub(crate) struct Elections {
    /// Leader of each term: the node, and its number of restarts by then.
    leaders: BTreeMap<u64, (usize, u32)>,
    nodes: Vec<ElectionState>,
}

#[derive(Clone, Copy, Debug, Default)]
struct ElectionState {
    starts: u32,
    /// Last term in which it was seen to lead.
    led: u64,
    /// Last term in which it was seen since its last start.
    term: u64,
    /// Last term and vote that were durable, across restarts.
    promised: (u64, Option<NodeId>),
}

impl Elections {
    pub(super) fn new(nodes: usize) -> Self {
        Self { leaders: BTreeMap::new(), nodes: vec![ElectionState::default(); nodes] }
    }

    pub(super) fn observe(
        &mut self,
        node: usize,
        view: &NodeView,
        chosen: &[Chosen],
        logs: &Logs,
    ) -> Result<(), Violation> {
        let seen = &mut self.nodes[node];
        if view.term < seen.term {
            let detail = format!("n{node} went back from term {} to term {}", seen.term, view.term);
            return Err(Violation::new(property::ELECTION_SAFETY, detail));
        }
        seen.term = view.term;
        let (term, vote) = seen.promised;
        if view.term < term || (view.term == term && vote.is_some() && view.voted_for != vote) {
            let name = |vote: Option<NodeId>| vote.map_or_else(|| "nobody".into(), |id| id.to_string());
            let (then, now) = (name(vote), name(view.voted_for));
            let detail =
                format!("n{node} had voted for {then} in term {term}, and now for {now} in term {}", view.term);
            return Err(Violation::new(property::ELECTION_SAFETY, detail));
        }
        if self.check_leader(node, view)? { complete(node, view.term, chosen, logs) } else { Ok(()) }
    }

    /// Checks that at most one node leads a term. Returns whether this node has just become its leader.
    pub(super) fn check_leader(&mut self, node: usize, view: &NodeView) -> Result<bool, Violation> {
        let seen = &mut self.nodes[node];
        if !view.leads || seen.led == view.term {
            return Ok(false);
        }
        seen.led = view.term;
        let leader = (node, seen.starts);
        let first = *self.leaders.entry(view.term).or_insert(leader);
        if first != leader {
            let again = if first.0 == node { ", before it crashed" } else { "" };
            let detail = format!("n{node} leads term {}, which n{} led{again}", view.term, first.0);
            return Err(Violation::new(property::ELECTION_SAFETY, detail));
        }
        Ok(true)
    }

    /// Records a durable term and vote: the node may not vote for another node in this term.
    pub(super) fn on_promise(&mut self, node: usize, view: &NodeView) {
        self.nodes[node].promised = (view.term, view.voted_for);
    }

    /// Forgets everything about a node except its durable term and vote. A later term may be lost in the restart, because
    /// the node had told no other node of it.
    pub(super) fn on_restart(&mut self, node: usize) {
        let seen = &mut self.nodes[node];
        *seen = ElectionState { starts: seen.starts + 1, promised: seen.promised, ..ElectionState::default() };
    }

    pub(super) fn leaders(&self) -> usize {
        self.leaders.len()
    }
}

/// Checks that a new leader holds the last slot that was committed in an earlier term, as written in its original term. By
/// log matching it then holds all slots before it.
fn complete(node: usize, term: u64, chosen: &[Chosen], logs: &Logs) -> Result<(), Violation> {
    let Some(last) = chosen.iter().rposition(|chosen| chosen.committed_in < term) else { return Ok(()) };
    let found = logs.stamp(node, last as u64 + 1);
    if found == Some(chosen[last].stamp) {
        return Ok(());
    }
    let found = found.map_or_else(|| "nothing".into(), |stamp| format!("an entry of term {stamp}"));
    let detail = format!(
        "n{node} leads term {term} and has {found} in slot {}, where an entry of term {} was committed in term {}",
        last + 1,
        chosen[last].stamp,
        chosen[last].committed_in
    );
    Err(Violation::new(property::LEADER_COMPLETENESS, detail))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::logs::tests::{chosen, grow};

    fn leads(term: u64) -> NodeView {
        NodeView { term, leads: true, ..NodeView::default() }
    }

    #[test]
    fn two_leaders_in_a_term_are_seen() {
        let (mut elections, logs) = (Elections::new(3), Logs::new(3));
        let mut observe = |node, term| elections.observe(node, &leads(term), &[], &logs).map_err(|v| v.property);
        assert_eq!(observe(0, 1), Ok(()));
        assert_eq!(observe(0, 1), Ok(()), "it goes on");
        assert_eq!(observe(1, 2), Ok(()));
        assert_eq!(observe(2, 1), Err(property::ELECTION_SAFETY));
        assert_eq!(elections.leaders(), 2);
    }

    #[test]
    fn a_leader_that_leads_its_term_again_after_a_crash_is_seen() {
        let (mut elections, logs) = (Elections::new(1), Logs::new(1));
        assert_eq!(elections.observe(0, &leads(1), &[], &logs), Ok(()));
        elections.on_restart(0);
        let violation = elections.observe(0, &leads(1), &[], &logs).unwrap_err();
        assert!(violation.detail.ends_with("before it crashed"), "{violation}");
    }

    #[test]
    fn a_term_that_falls_is_seen() {
        let (mut elections, logs) = (Elections::new(1), Logs::new(1));
        assert_eq!(elections.observe(0, &leads(5), &[], &logs), Ok(()));
        let back = NodeView { term: 4, ..NodeView::default() };
        assert_eq!(elections.observe(0, &back, &[], &logs).map_err(|v| v.property), Err(property::ELECTION_SAFETY));
    }

    #[test]
    fn a_vote_that_is_forgotten_or_changed_is_seen() {
        let (mut elections, logs) = (Elections::new(1), Logs::new(1));
        let view = |term, vote| NodeView { term, voted_for: vote, ..NodeView::default() };
        elections.on_promise(0, &view(3, Some(NodeId(1))));
        elections.on_restart(0);
        let mut observe = |view| elections.observe(0, &view, &[], &logs).map_err(|violation| violation.property);
        assert_eq!(observe(view(3, Some(NodeId(1)))), Ok(()));
        assert_eq!(observe(view(3, None)), Err(property::ELECTION_SAFETY));
        assert_eq!(observe(view(3, Some(NodeId(2)))), Err(property::ELECTION_SAFETY));
        assert_eq!(observe(view(4, None)), Ok(()));
        elections.on_restart(0);
        let earlier = elections.observe(0, &view(2, None), &[], &logs).map_err(|violation| violation.property);
        assert_eq!(earlier, Err(property::ELECTION_SAFETY));
    }

    #[test]
    fn a_leader_without_what_was_committed_is_seen() {
        let (mut elections, mut logs) = (Elections::new(2), Logs::new(2));
        let committed = [chosen(1, 1), chosen(1, 1), chosen(3, 3)];
        grow(&mut logs, 0, &[1, 1, 2]);
        grow(&mut logs, 1, &[1]);
        assert_eq!(elections.observe(0, &leads(2), &committed, &logs), Ok(()), "term 3 is none of its concern");
        let lacks = elections.observe(1, &leads(4), &committed, &logs).map_err(|violation| violation.property);
        assert_eq!(lacks, Err(property::LEADER_COMPLETENESS));
        let other = elections.observe(0, &leads(5), &committed, &logs).map_err(|violation| violation.property);
        assert_eq!(other, Err(property::LEADER_COMPLETENESS));
    }
}
