//! Verifies the transactions of a measured run, over all of its consensus groups.
//!
//! A coordinator's commands depend on votes, so they cannot be drawn again from a seed: clients write them into a
//! transcript. Each group's log is replayed from it, and the calls and replies make up a [`History`].

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use quorumbench_protocols::Payload;
use quorumbench_protocols::commit::{Bank, History, Scheme, Span, TxnId, Verdict};
use serde::{Deserialize, Serialize};

use super::witness::{Applied, Asked, Trace, WitnessViolation, content, digest};
use crate::load::bank::{BankCommand, BankResult, decode};
use crate::load::batch::{BatchHead, Commands};
use crate::measure::TransactionRecording;
use crate::replica::machine::Machine;

/// An entry of a transcript.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Note {
    /// A batch for the log of a group.
    Batch(u16, Vec<u8>),
    Verdict(TxnId, Verdict),
    Settled(TxnId),
}

/// Verifies that replaying the logs gives the results that clients received, and that the transactions have all properties
/// of [`History::check`], unless the scheme is `none`, which promises nothing. Returns their history.
///
/// # Errors
/// The first [`WitnessViolation`].
pub fn verify(trace: &Trace, recording: &TransactionRecording, scheme: Scheme) -> Result<History, WitnessViolation> {
    let mut history = History::default();
    let mut bodies = BTreeMap::new();
    for note in decode(&recording.transcript) {
        match note {
            Note::Batch(group, bytes) => {
                let body = Payload::from(Bytes::from(bytes));
                bodies.extend(BatchHead::read(&body).map(|head| ((group, head.client, head.sequence), body)));
            }
            Note::Verdict(txn, verdict) => history.on_verdict(txn, verdict),
            Note::Settled(txn) => history.on_settled(txn),
        }
    }
    let mut surplus = 0;
    for (group, log) in trace.logs()? {
        let mut bank = Bank::default();
        for (batch, asked) in log.into_iter().filter(|(batch, _)| batch.commands > 0) {
            let body =
                bodies.remove(&(group, batch.client, batch.sequence)).filter(|body| content(body) == batch.content);
            body.ok_or(WitnessViolation::Invented(batch))
                .and_then(|body| replay(&mut bank, group, (batch, asked), &body, &mut history))
                .map_err(|violation| WitnessViolation::InGroup { group, breach: Box::new(violation) })?;
        }
        surplus += bank.surplus();
    }
    if scheme != Scheme::None {
        history.check(surplus).map_err(WitnessViolation::Transaction)?;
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
