//! A participant of transactions as a state machine. Malformed commands have no result.

use std::hint::black_box;

use bytes::BytesMut;
use quorumbench_protocols::commit::{Bank, Call, Command};

use self::commands::{BankCommand, BankResult, MAX_ROWS, MAX_UNDECIDED, decode, encode, read_call, write_reply};
use crate::load::batch::{BatchHead, Commands};
use crate::replica::machine::Machine;

pub mod commands;

impl Machine for Bank {
    fn apply(&mut self, head: &BatchHead, commands: Commands<'_>, results: &mut BytesMut) {
        let commands = decode_and_prefetch(self, head, commands);
        for command in &commands {
            match command {
                BankCommand::Call(call) => write_reply(call.txn, self.apply(call), results),
                BankCommand::Undecided { before_ns } => encode(&unfinished(self, *before_ns), results),
            }
        }
    }

    fn read(&self, head: &BatchHead, commands: Commands<'_>, results: &mut BytesMut) {
        for command in decode_and_prefetch(self, head, commands) {
            if let BankCommand::Call(Call { txn, command: Command::Ask(part), .. }) = command {
                write_reply(txn, self.ask(part), results);
            }
        }
    }

    fn snapshot(&self, out: &mut BytesMut) {
        encode(self, out);
        if out.ends_with(NO_RESERVATIONS_OR_ROWS) {
            out.truncate(out.len() - NO_RESERVATIONS_OR_ROWS.len());
        }
    }

    fn restore(&mut self, bytes: &[u8]) -> bool {
        postcard::from_bytes(&[bytes, NO_RESERVATIONS_OR_ROWS].concat()).map(|bank| *self = bank).is_ok()
    }
}

/// The lengths of the last three tables of a bank. Under locks these are empty, and a snapshot leaves the zeros out.
const NO_RESERVATIONS_OR_ROWS: &[u8] = &[0; 3];

/// Returns the rows that began before a time, or else the undecided transactions. No scheme has both.
fn unfinished(bank: &Bank, before_ns: u64) -> BankResult {
    let rows: Vec<_> = bank.rows().filter(|(_, row)| row.began_ns < before_ns).take(MAX_ROWS).collect();
    if !rows.is_empty() {
        return BankResult::Rows(rows);
    }
    let undecided = bank.undecided().filter(|(_, scope)| scope.began_ns < before_ns);
    BankResult::Undecided(undecided.take(MAX_UNDECIDED).collect())
}

/// Returns a batch's commands, and reads the balances that they need. In a loop of their own, the cache misses overlap.
fn decode_and_prefetch(bank: &Bank, head: &BatchHead, mut commands: Commands<'_>) -> Vec<BankCommand> {
    let mut decoded = Vec::with_capacity(head.commands as usize);
    let mut accounts = Vec::with_capacity(head.commands as usize);
    while let Some(bytes) = commands.next_command() {
        let Some(call) = read_call(bytes) else {
            decoded.extend(decode::<BankCommand>(bytes).next());
            continue;
        };
        match call.command {
            Command::Ask(part)
            | Command::Apply(part)
            | Command::Work(part, _)
            | Command::WorkAndPrepare(part, _)
            | Command::Try(part, _) => accounts.push(part.0.account),
            Command::Open(row, Some(side)) => accounts.push(row.part(side).0.account),
            _ => {}
        }
        decoded.push(BankCommand::Call(call));
    }
    black_box(accounts.into_iter().fold(0, |bits, account| bits | bank.balance(account)));
    decoded
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use quorumbench_protocols::commit::{Members, Outcome, Part, Reply, Row, Scope, TxnId};

    use super::*;

    #[test]
    fn a_snapshot_has_accounts_and_transactions_in_ascending_order() {
        let scope = Scope { members: Members::NONE.with(1), decider: 0, began_ns: 5 };
        let mut bank = Bank::default();
        let mut balances = BTreeMap::new();
        let mut locks = BTreeMap::new();
        let mut open = BTreeMap::new();
        let mut tombstones = BTreeMap::new();
        let mut decisions = BTreeMap::new();
        for nth in 0..100_u32 {
            let account = nth.wrapping_mul(0x9e37_79b9) >> (nth % 2 * 16);
            let txn = TxnId { owner: 3, number: account.into() };
            let part = Part::one(account, 7);
            bank.apply(&Call { txn, settled: 0, command: Command::WorkAndPrepare(part, scope) });
            balances.insert(account, Bank::OPENING_BALANCE + 7);
            if nth % 3 == 0 {
                locks.insert(account, (false, 1_u32));
                open.insert(txn, (part, scope, [Bank::OPENING_BALANCE, 0], true));
            } else {
                bank.apply(&Call { txn, settled: 0, command: Command::Decide(Outcome::Commit) });
                bank.apply(&Call { txn, settled: 0, command: Command::Finish(Outcome::Commit) });
                decisions.insert(txn.number, Outcome::Commit);
                tombstones.insert(txn.number, Reply::Finished(Outcome::Commit));
            }
        }
        let owners = BTreeMap::from([(3_u32, (0_u64, tombstones, decisions))]);
        let mut snapshot = BytesMut::new();
        bank.snapshot(&mut snapshot);
        assert_eq!(snapshot, postcard::to_allocvec(&(balances, locks, open, owners)).expect("maps"));

        let mut restored = Bank::default();
        assert!(restored.restore(&snapshot));
        assert_eq!(restored, bank);

        let credit = Part::one(0, 1);
        let row = Row::new(Members::NONE, 0, Part::one(0, 0).0, Part::one(0, 0).0, 0);
        for (number, command) in
            [(0, Command::Try(credit, Scope { began_ns: 0, ..scope })), (1, Command::Open(row, None))]
        {
            bank.apply(&Call { txn: TxnId { owner: 4, number }, settled: 0, command });
            snapshot.clear();
            bank.snapshot(&mut snapshot);
            assert!(restored.restore(&snapshot) && restored == bank, "{command:?}");
        }
    }
}
