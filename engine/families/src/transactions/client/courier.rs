//! The delays between coordinators and participants: the work of a step, the polling of a relay, and calls that fail.
//!
//! A session sends a batch until it is answered, and so loses nothing. A call therefore fails before it is sent.
//!
//! Only a delivery of a message, a confirm or a cancel can fail: at random with the probability `failures`, and always
//! if its participant has not responded for `load.resend`. Saga steps and TCC's tries wait for their response instead.
//!
//! After `tries` attempts, `notify` gives up, and `tcc` counts the call as `manual` but keeps retrying it. `outbox` and
//! `half-message` retry for ever. A TCC user whose tries timed out waits for the cancels, and so for their backoff.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;

use quorumbench_node::measure::transactions::CallFates;
use quorumbench_protocols::commit::{Command, Members, Participant, Reply, Scheme, TxnId};
use quorumbench_protocols::{Nanos, Prng};

use super::super::settings::CallSettings;

/// Holds back commands and replies until their time.
#[derive(Debug)]
pub(super) struct Courier {
    /// The participants to which every call that can fail does.
    pub(super) silent: Members,
    settings: CallSettings,
    scheme: Scheme,
    held: BinaryHeap<Reverse<(Nanos, Address, Held)>>,
    prng: Prng,
}

/// The transaction and the participant of a command or a reply.
pub(super) type Address = (TxnId, Participant);

/// A command or a reply that waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Held {
    Reply(Reply),
    /// A command that is sure to go out.
    Command(Command),
    /// A command that has failed so many times.
    Retry(Command, u32),
    /// A notification that was given up, until its receiver reconciles.
    Unfetched(Command),
    /// A notification that was given up for good.
    Lost,
}

impl Courier {
    pub(super) fn new(settings: CallSettings, scheme: Scheme, prng: Prng) -> Self {
        Self { silent: Members::NONE, settings, scheme, held: BinaryHeap::new(), prng }
    }

    /// Returns whether a new command goes out at once, and otherwise holds it.
    #[inline]
    pub(super) fn admit(
        &mut self,
        now: Nanos,
        address: Address,
        (command, can_fail): (Command, bool),
        fates: &mut CallFates,
    ) -> bool {
        if matches!(command, Command::Mark) && !self.settings.relay.is_zero() {
            let wait_ns = self.prng.below(self.settings.relay.as_nanos() as u64);
            self.hold(now + wait_ns, address, Held::Command(command));
            return false;
        }
        !can_fail || self.attempt(now, address, (command, 0), fates)
    }

    /// Holds a branch's first reply for the time of its work.
    pub(super) fn hold_reply(&mut self, now: Nanos, address: Address, reply: Reply) {
        self.hold(after(now, self.settings.step), address, Held::Reply(reply));
    }

    /// Removes a command or a reply whose time has come.
    pub(super) fn take_due(&mut self, now: Nanos) -> Option<(Address, Held)> {
        self.held.peek().filter(|Reverse((at, ..))| *at <= now)?;
        self.held.pop().map(|Reverse((_, address, held))| (address, held))
    }

    /// Returns the command of what was taken, if it goes out now. Otherwise it is held again.
    pub(super) fn release(
        &mut self,
        now: Nanos,
        address: Address,
        held: Held,
        fates: &mut CallFates,
    ) -> Option<Command> {
        match held {
            Held::Command(command) => Some(command),
            Held::Retry(command, failures) => self.attempt(now, address, (command, failures), fates).then_some(command),
            Held::Unfetched(_) if self.silent.contains(address.1) => {
                self.hold(self.next_reconciliation(now), address, held);
                None
            }
            Held::Unfetched(command) => {
                fates.reconciled |= 1 << address.1;
                Some(command)
            }
            Held::Reply(_) | Held::Lost => None,
        }
    }

    pub(super) fn forget(&mut self) {
        self.held.clear();
    }

    pub(super) fn deadline(&self) -> Nanos {
        self.held.peek().map_or(Nanos::NEVER, |&Reverse((at, ..))| at)
    }

    /// Returns whether a call that has failed so many times succeeds now.
    #[inline]
    fn attempt(
        &mut self,
        now: Nanos,
        address: Address,
        (command, failures): (Command, u32),
        fates: &mut CallFates,
    ) -> bool {
        let fails = self.silent.contains(address.1)
            || self.settings.failures > 0.0 && self.prng.unit() < self.settings.failures;
        if fails {
            self.on_failure(now, address, (command, failures + 1), fates);
        }
        !fails
    }

    #[cold]
    fn on_failure(&mut self, now: Nanos, address: Address, (command, failures): (Command, u32), fates: &mut CallFates) {
        let is_exhausted = failures == self.settings.tries;
        fates.manual |= u64::from(is_exhausted && self.scheme == Scheme::Tcc) << address.1;
        if !is_exhausted || self.scheme != Scheme::Notify {
            return self.hold(after(now, self.settings.pause(failures)), address, Held::Retry(command, failures));
        }
        fates.given_up |= 1 << address.1;
        if self.settings.reconcile.is_zero() {
            fates.dropped |= 1 << address.1;
            self.hold(now, address, Held::Lost);
        } else {
            self.hold(self.next_reconciliation(now), address, Held::Unfetched(command));
        }
    }

    fn next_reconciliation(&self, now: Nanos) -> Nanos {
        Nanos((now.0 + 1).next_multiple_of(self.settings.reconcile.as_nanos() as u64))
    }

    fn hold(&mut self, until: Nanos, address: Address, held: Held) {
        self.held.push(Reverse((until, address, held)));
    }
}

fn after(now: Nanos, wait: Duration) -> Nanos {
    now + wait.as_nanos() as u64
}
