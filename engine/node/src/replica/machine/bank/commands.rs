//! Commands to a bank and their results, and the binary format of both.

use bytes::BytesMut;
use quorumbench_protocols::commit::{Call, Reply, Row, Scope, TxnId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

mod calls;
mod queue;

pub(crate) use calls::write_reply;
pub use calls::{read_call, take_reply};
pub use queue::CommandQueue;

/// A command in a batch for a bank.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum BankCommand {
    Call(Call),
    /// Asks for the undecided transactions, or the rows, that began before this time.
    Undecided {
        before_ns: u64,
    },
}

/// The result of a [`BankCommand`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum BankResult {
    Reply(TxnId, Reply),
    Undecided(Vec<(TxnId, Scope)>),
    Rows(Vec<(TxnId, Row)>),
}

/// The most bytes of a command to a participant.
pub const MAX_COMMAND_BYTES: usize = 72;
/// The most bytes of a reply, or of one undecided transaction.
const MAX_RESULT_BYTES: usize = 40;
/// The most transactions in a list of undecided ones. The next list has the others.
pub(super) const MAX_UNDECIDED: usize = 4096;
/// The most rows in a list. They take no more bytes than the longest list of undecided transactions.
pub(super) const MAX_ROWS: usize = MAX_UNDECIDED / 2;

/// Returns the most bytes in the answers to a batch of so many commands.
pub const fn max_answer_bytes(commands: usize) -> usize {
    (commands + MAX_UNDECIDED) * MAX_RESULT_BYTES
}

/// Appends a value's bytes. Short ones need no allocation.
pub fn encode(value: &impl Serialize, out: &mut BytesMut) {
    match postcard::to_slice(value, &mut [0; MAX_COMMAND_BYTES]) {
        Ok(bytes) => out.extend_from_slice(bytes),
        Err(_) => out.extend_from_slice(&postcard::to_allocvec(value).expect("serializing to a Vec cannot fail")),
    }
}

/// Reads consecutive values, up to the first that is malformed.
pub fn decode<T: DeserializeOwned>(mut bytes: &[u8]) -> impl Iterator<Item = T> {
    std::iter::from_fn(move || {
        let (value, rest) = postcard::take_from_bytes(bytes).ok()?;
        bytes = rest;
        Some(value)
    })
}

#[cfg(test)]
mod tests {
    use quorumbench_protocols::commit::{Command, Members, Part, Side};

    use super::*;

    #[test]
    fn the_longest_command_and_result_are_within_their_limits() {
        let txn = TxnId { owner: u32::MAX, number: u64::MAX };
        let scope = Scope { members: Members::NONE.with(63), decider: 63, began_ns: u64::MAX };
        let command = Command::Work(Part::one(u32::MAX, i32::MIN).and(u32::MAX, i32::MIN), scope);
        let mut bytes = BytesMut::new();
        encode(&BankCommand::Call(Call { txn, settled: u64::MAX, command }), &mut bytes);
        assert!(bytes.split().len() <= MAX_COMMAND_BYTES);
        encode(&BankResult::Undecided(vec![(txn, scope)]), &mut bytes);
        assert!(bytes.split().len() <= MAX_RESULT_BYTES);
        let access = Part::one(u32::MAX, i32::MIN).0;
        let row = Row::new(scope.members, 63, access, access, u64::MAX);
        let command = Command::Open(row, Some(Side::Credit));
        encode(&BankCommand::Call(Call { txn, settled: u64::MAX, command }), &mut bytes);
        assert!(bytes.split().len() <= MAX_COMMAND_BYTES);
        encode(&BankResult::Rows(vec![(txn, row); MAX_ROWS]), &mut bytes);
        assert!(bytes.len() <= max_answer_bytes(0));
    }
}
