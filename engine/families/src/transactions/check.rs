//! Verifies the transactions of a measured run, over all of its consensus groups.
//!
//! A coordinator's commands depend on votes, so they cannot be drawn again from a seed: clients write them into a
//! transcript. Each group's log is replayed from it, and the calls and replies make up a [`History`].
//!
//! Events in different logs cannot be ordered, so only the final state is checked. The exhaustive search in
//! `protocols/tests/commit_search` checks every state.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use quorumbench_config::spec::Point;
use quorumbench_config::text::joined;
use quorumbench_harness::check::witness::{Applied, Asked, Trace, WitnessViolation, content, digest};
use quorumbench_harness::cluster::Measured;
use quorumbench_harness::family::Checked;
use quorumbench_harness::results::PointRecord;
use quorumbench_node::load::batch::{BatchHead, Commands};
use quorumbench_node::measure::transactions::TransactionRecording;
use quorumbench_node::replica::machine::Machine;
use quorumbench_node::replica::machine::bank::commands::{BankCommand, BankResult, decode};
use quorumbench_protocols::Payload;
use quorumbench_protocols::commit::{Bank, History, Participant, Scheme, Span, TxnId, Verdict};
use serde::{Deserialize, Serialize};

use super::results::TransactionResult;
use super::settings::Transactions;

/// An entry of a transcript.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Note {
    /// A batch for the log of a group.
    Batch(u16, Vec<u8>),
    Verdict(TxnId, Verdict),
    Settled(TxnId),
    /// A notification to this participant is lost.
    GivenUp(TxnId, Participant),
}

pub(super) fn of_run(point: &Point, measured: &Measured) -> Result<(), WitnessViolation> {
    let Some(recording) = &measured.recording.transactions else { return Ok(()) };
    verify(&measured.trace, recording, Transactions::of(point).rules.scheme).map(drop)
}

/// Says what the schemes of these runs promise, which their check has shown.
pub(super) fn checked(runs: &[&PointRecord]) -> Option<Checked> {
    let unsettled =
        runs.iter().filter_map(|run| Some(TransactionResult::in_record(run)?.unsettled)).reduce(|a, b| a + b)?;
    let is_run = |scheme: &Scheme| runs.iter().any(|run| run.axis("scheme") == scheme.name());
    let schemes: Vec<Scheme> = Scheme::ALL.iter().copied().filter(is_run).collect();
    let named = |is: fn(Scheme) -> bool| {
        let names: Vec<&str> = schemes.iter().filter(|&&scheme| is(scheme)).map(|scheme| scheme.name()).collect();
        (!names.is_empty()).then(|| joined(&names, "and"))
    };
    let clauses = PROMISES.iter().filter_map(|&(is, promise)| Some(format!("with {}, {promise}", named(is)?)));
    let properties = if schemes.iter().all(|scheme| scheme.has_locks()) {
        PROMISES[0].1.to_owned()
    } else {
        clauses.collect::<Vec<_>>().join("; ")
    };
    Some(Checked {
        properties,
        is_linearizable: schemes.iter().all(|scheme| scheme.has_locks()),
        gap: (unsettled > 0)
            .then(|| format!("termination (AC5) was not checked for {unsettled} that were unsettled at the end")),
    })
}

/// A test for some schemes, and their promise.
type Promise = (fn(Scheme) -> bool, &'static str);

const PROMISES: [Promise; 6] = [
    (Scheme::has_locks, "transactions are atomic and strictly serializable"),
    (|scheme| scheme == Scheme::Tcc, "transactions are atomic, but not isolated"),
    (|scheme| scheme == Scheme::Saga, "all steps commit or are compensated, without isolation"),
    (|scheme| matches!(scheme, Scheme::Outbox | Scheme::HalfMessage), "each committed message takes effect once"),
    (|scheme| scheme == Scheme::Notify, "each notification takes effect once unless it is given up"),
    (|scheme| scheme == Scheme::None, "transactions are not atomic, and only the logs were verified"),
];

/// Verifies that replaying the logs gives the results that clients received, and that the transactions have all properties
/// of [`History::check_banks`], unless the scheme is `none`, which promises nothing. Returns their history.
///
/// # Errors
/// The first [`WitnessViolation`].
pub fn verify(trace: &Trace, recording: &TransactionRecording, scheme: Scheme) -> Result<History, WitnessViolation> {
    let mut history = History::of(scheme);
    let mut bodies = BTreeMap::new();
    for note in decode(&recording.transcript) {
        match note {
            Note::Batch(group, bytes) => {
                let body = Payload::from(Bytes::from(bytes));
                bodies.extend(BatchHead::read(&body).map(|head| ((group, head.client, head.sequence), body)));
            }
            Note::Verdict(txn, verdict) => history.on_verdict(txn, verdict),
            Note::Settled(txn) => history.on_settled(txn),
            Note::GivenUp(txn, to) => history.on_given_up(txn, to),
        }
    }
    let mut banks = Vec::new();
    for (group, log) in trace.logs()? {
        let mut bank = Bank::default();
        for (batch, asked) in log.into_iter().filter(|(batch, _)| batch.commands > 0) {
            let body =
                bodies.remove(&(group, batch.client, batch.sequence)).filter(|body| content(body) == batch.content);
            body.ok_or(WitnessViolation::Invented(batch))
                .and_then(|body| replay(&mut bank, group, (batch, asked), &body, &mut history))
                .map_err(|violation| WitnessViolation::InGroup { group, breach: Box::new(violation) })?;
        }
        banks.resize(group.into(), Bank::default());
        banks.push(bank);
    }
    if scheme != Scheme::None {
        history.check_banks(&banks).map_err(WitnessViolation::Transaction)?;
    }
    Ok(history)
}

/// Applies a batch, adds its calls to the history, and compares its results with those that the client received.
fn replay(
    bank: &mut Bank,
    group: u16,
    (batch, asked): (Applied, Asked),
    body: &Payload,
    history: &mut History,
) -> Result<(), WitnessViolation> {
    let head = BatchHead { commands: batch.commands, ..BatchHead::default() };
    let mut commands = Commands::new(&head, body);
    let mut results = BytesMut::new();
    Machine::apply(bank, &head, commands.clone(), &mut results);
    for result in decode(&results) {
        let command = commands.next_command().and_then(|bytes| decode(bytes).next());
        if let (Some(BankCommand::Call(call)), BankResult::Reply(_, reply)) = (command, result) {
            history.on_call(group, &call, reply, Span { from_ns: asked.sent_ns, until_ns: asked.answered_ns });
        }
    }
    let replayed = digest(&results.freeze().into());
    if asked.answered_ns != Asked::UNANSWERED && asked.told != replayed {
        return Err(WitnessViolation::ToldOtherwise { batch, asked, replayed });
    }
    Ok(())
}
