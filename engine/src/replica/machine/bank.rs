//! A participant of transactions as a state machine. Malformed commands have no result.

use bytes::BytesMut;
use quorumbench_protocols::commit::{Bank, Call, Command};

use super::Machine;
use crate::load::bank::{BankCommand, BankResult, decode, encode};
use crate::load::batch::{BatchHead, Commands};

impl Machine for Bank {
    fn apply(&mut self, _head: &BatchHead, mut commands: Commands<'_>, results: &mut BytesMut) {
        while let Some(command) = commands.next_command() {
            match decode(command).next() {
                Some(BankCommand::Call(call)) => encode(&BankResult::Reply(call.txn, self.apply(&call)), results),
                Some(BankCommand::Undecided { before_ns }) => {
                    let old = self.undecided().filter(|(_, scope)| scope.began_ns < before_ns);
                    encode(&BankResult::Undecided(old.take(BankResult::MAX_UNDECIDED).collect()), results);
                }
                None => {}
            }
        }
    }

    fn read(&self, _head: &BatchHead, mut commands: Commands<'_>, results: &mut BytesMut) {
        while let Some(command) = commands.next_command() {
            if let Some(BankCommand::Call(Call { txn, command: Command::Ask(part), .. })) = decode(command).next() {
                encode(&BankResult::Reply(txn, self.ask(part)), results);
            }
        }
    }

    fn snapshot(&self, out: &mut BytesMut) {
        encode(self, out);
    }

    fn restore(&mut self, bytes: &[u8]) -> bool {
        postcard::from_bytes(bytes).map(|bank| *self = bank).is_ok()
    }
}
