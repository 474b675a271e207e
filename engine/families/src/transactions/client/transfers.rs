//! Random transactions of the clients: transfers of money, and audits.

use quorumbench_config::spec::Point;
use quorumbench_protocols::Prng;
use quorumbench_protocols::commit::{Bank, Part, Participant, Plan};

use super::super::keys::READ_ONLY;
use crate::transactions::settings::Transactions;

/// A seeded stream of transactions.
///
/// Customer `c` has the accounts `2c` and `2c + 1` in every group. In a load with audits, money only moves between the
/// accounts of one customer, so that their sum is constant. Otherwise each branch draws its customer anew.
///
/// The baseline `none` shows wrong sums only with several clients and `jitter`. Otherwise all participants see the
/// calls in the same order. In schemes that write a row, all payees of a transfer have the same account number.
#[derive(Debug)]
pub(super) struct Transfers {
    settings: Transactions,
    /// All groups, in any order.
    groups: Vec<Participant>,
    /// The participants of a transfer that only read.
    readers: u16,
    prng: Prng,
}

const MAX_AMOUNT: u64 = 100;

impl Transfers {
    pub(super) fn new(point: &Point, seed: u64) -> Self {
        Self {
            settings: Transactions::of(point),
            groups: (0..point.cluster.groups).collect(),
            readers: point.get(&READ_ONLY),
            prng: Prng::new(seed),
        }
    }

    /// Draws the next transaction.
    pub(super) fn draw(&mut self) -> Plan {
        let account = self.account();
        let amount = 1 + self.prng.below(MAX_AMOUNT) as i32;
        let parts = if self.prng.unit() < self.settings.audits {
            (0..self.groups.len()).map(|nth| (self.group(nth), Part::one(account, 0).and(account ^ 1, 0))).collect()
        } else if self.prng.unit() < self.settings.cross {
            self.across(account, amount)
        } else {
            vec![(self.group(0), within(account, amount))]
        };
        Plan { parts, rolls_back: self.prng.unit() < self.settings.rollback }
    }

    /// Returns the sum that an audit must find; `None` for a transfer.
    pub(super) fn audited_sum(plan: &Plan) -> Option<i64> {
        let parts = plan.parts.iter().map(|&(_, part)| part);
        parts.map(|part| part.is_read_only().then_some(2 * Bank::OPENING_BALANCE)).sum()
    }

    /// Returns a transfer in which `payer` pays `amount` to an account at each other participant that writes. Without any, it pays
    /// the customer's second account.
    fn across(&mut self, payer: u32, amount: i32) -> Vec<(Participant, Part)> {
        let participants = self.settings.participants;
        let payees = participants - 1 - self.readers;
        let debit = if payees > 0 { Part::one(payer, -amount * i32::from(payees)) } else { within(payer, amount) };
        let mut parts = Vec::with_capacity(participants.into());
        parts.push((self.group(0), debit));
        for nth in 1..participants {
            let payee = if self.settings.audits > 0.0 { payer ^ self.prng.below(2) as u32 } else { self.account() };
            let amount = if nth <= payees { amount } else { 0 };
            // A row has one credit for all payees.
            let shared = parts.get(1).filter(|_| self.settings.rules.scheme.has_script()).map(|&(_, credit)| credit);
            parts.push((self.group(nth.into()), shared.unwrap_or(Part::one(payee, amount))));
        }
        parts
    }

    fn account(&mut self) -> u32 {
        self.prng.below(2 * u64::from(self.settings.customers(self.groups.len() as u16))) as u32
    }

    /// Draws a transaction's `nth` group, which differs from those before it.
    fn group(&mut self, nth: usize) -> Participant {
        let drawn = nth + self.prng.below((self.groups.len() - nth) as u64) as usize;
        self.groups.swap(nth, drawn);
        self.groups[nth]
    }
}

/// Returns a transfer between the two accounts that a customer has in one group.
fn within(account: u32, amount: i32) -> Part {
    Part::one(account, -amount).and(account ^ 1, amount)
}
