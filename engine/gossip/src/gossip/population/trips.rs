//! Messages with travel times, in asynchronous rounds.
//!
//! Each message travels for a random time, uniform between 0 and twice the mean, as an event on a timing wheel. Contacts
//! consist of the same messages as those of the state machines (`protocols/src/gossip`): a rumor, a question or a digest;
//! its answer; and feedback on the answer. Meanwhile either node may learn more or lose interest: a message says what its
//! sender knew at departure, and meets what its recipient knows on arrival.

use quorumbench_protocols::Prng;
use quorumbench_protocols::gossip::{Interest, other};

use super::spread::Spread;
use super::wheel::{TICKS, Wheel};

/// All messages under way.
///
/// The first messages of contacts have a wheel of their own, and later ones another. This spares the processor a branch that
/// it would often mispredict.
#[derive(Debug)]
pub(super) struct Trips {
    first: Wheel<Message>,
    later: Wheel<Message>,
    /// Mean travel time in ticks.
    mean: u64,
    /// Set if each turn is one contact with any other node, and all nodes are up.
    is_plain: bool,
    /// Updates under way.
    updates: u64,
}

/// A message between two nodes. It takes only eight bytes, because a million may be under way.
#[derive(Clone, Copy, Debug)]
struct Message {
    from: u32,
    /// Recipient in the low [`NODE_BITS`] bits, and the content above them.
    to_what: u32,
}

/// Bits of a node's number, enough for the largest population.
const NODE_BITS: u32 = 28;

/// Content of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Says {
    /// A question; in anti-entropy, "I lack the update".
    Nothing,
    /// The update, with a question if updates are pulled; in anti-entropy, "I have the update".
    Something,
    /// The update, after a question or a request.
    Answer,
    /// In anti-entropy, a request: "send the update".
    Want,
    /// Feedback on an update: whether it was an answer, and whether the recipient lacked it.
    Feedback { was_answer: bool, was_useful: bool },
}

impl Message {
    fn new(from: u32, to: u32, says: Says) -> Self {
        let what = match says {
            Says::Nothing => 0,
            Says::Something => 1,
            Says::Answer => 2,
            Says::Want => 3,
            Says::Feedback { was_answer, was_useful } => 4 + u32::from(was_answer) * 2 + u32::from(was_useful),
        };
        Self { from, to_what: to | what << NODE_BITS }
    }

    fn to(self) -> u32 {
        self.to_what % (1 << NODE_BITS)
    }

    fn says(self) -> Says {
        match self.to_what >> NODE_BITS {
            0 => Says::Nothing,
            1 => Says::Something,
            2 => Says::Answer,
            3 => Says::Want,
            what => Says::Feedback { was_answer: what & 2 != 0, was_useful: what & 1 != 0 },
        }
    }
}

impl Trips {
    pub(super) fn new(spread: &Spread<'_>) -> Self {
        let mean = spread.gossip.mean_trip(TICKS as u64);
        // Ticks of the longest trip.
        let ahead = 2 * mean as usize - 1;
        let is_plain = spread.is_plain();
        Self { first: Wheel::new(ahead), later: Wheel::new(ahead), mean, is_plain, updates: 0 }
    }

    /// Returns whether an update is under way.
    pub(super) fn carry_updates(&self) -> bool {
        self.updates > 0
    }

    /// Begins the contacts of a node's turn.
    #[inline]
    pub(super) fn turn<const RUMOR: bool, const PUSH: bool, const PULL: bool>(
        &mut self,
        spread: &mut Spread<'_>,
        node: u32,
    ) {
        let says = if !PULL || spread.updates[0].spreaders().has(node) { Says::Something } else { Says::Nothing };
        if self.is_plain {
            let partner = other(node, spread.nodes as u32, &mut spread.prng);
            return self.begin::<RUMOR, PUSH, PULL>(spread, node, partner, says);
        }
        spread.partners.begin_turn();
        for _ in 0..spread.gossip.fanout {
            if let Some(partner) = spread.partners.next(node, &spread.updates[0].history, &mut spread.prng) {
                self.begin::<RUMOR, PUSH, PULL>(spread, node, partner, says);
            }
        }
    }

    /// Begins a contact with its first message.
    #[inline]
    fn begin<const RUMOR: bool, const PUSH: bool, const PULL: bool>(
        &mut self,
        spread: &mut Spread<'_>,
        from: u32,
        to: u32,
        mut says: Says,
    ) {
        spread.contacts += 1;
        if RUMOR && says == Says::Something && !(PUSH && self.posts(spread, from, to)) {
            // The update is lost or not pushed, but a question that came with it still arrives.
            if !PULL {
                return;
            }
            says = Says::Nothing;
        }
        let ticks = self.time(&mut spread.prng);
        self.first.plan(ticks, Message::new(from, to, says));
    }

    /// Handles all messages that arrive in one tick.
    #[inline]
    pub(super) fn tick<const RUMOR: bool, const PUSH: bool, const PULL: bool>(&mut self, spread: &mut Spread<'_>) {
        let due = self.first.due();
        for &message in &due {
            self.updates -= u64::from(RUMOR && message.says() == Says::Something);
            if spread.partners.members.is_up(message.to()) {
                self.on_contact::<RUMOR, PUSH, PULL>(spread, message);
            }
        }
        self.first.pass(due);
        let due = self.later.due();
        for &message in &due {
            self.updates -= u64::from(message.says() == Says::Answer);
            if spread.partners.members.is_up(message.to()) {
                self.on_later(spread, message);
            }
        }
        self.later.pass(due);
    }

    /// Handles the first message of a contact. With rumors, the recipient takes the rumor, and answers a question if it was
    /// infective before. With anti-entropy, a node that has the update sends it to one that lacked it, and a node that lacks
    /// it asks one that has it.
    #[inline]
    fn on_contact<const RUMOR: bool, const PUSH: bool, const PULL: bool>(
        &mut self,
        spread: &mut Spread<'_>,
        message: Message,
    ) {
        let (from, to, tells) = (message.from, message.to(), message.says() == Says::Something);
        let answers = PULL && (RUMOR || !tells) && spread.updates[0].spreaders().has(to);
        if RUMOR && PUSH && tells {
            self.take(spread, from, to, false);
        } else if PUSH && tells && !spread.updates[0].holds(to) {
            self.go_on(spread, Message::new(to, from, Says::Want));
        }
        if answers && self.posts(spread, to, from) {
            self.go_on(spread, Message::new(to, from, Says::Answer));
        }
    }

    #[inline]
    fn on_later(&mut self, spread: &mut Spread<'_>, message: Message) {
        let (from, to) = (message.from, message.to());
        match message.says() {
            Says::Nothing | Says::Something => {}
            Says::Answer => self.take(spread, from, to, true),
            Says::Want => {
                if spread.updates[0].holds(to) && self.posts(spread, to, from) {
                    self.go_on(spread, Message::new(to, from, Says::Answer));
                }
            }
            Says::Feedback { was_answer, was_useful } => {
                spread.updates[0].hear(spread.gossip, to, was_answer, was_useful);
            }
        }
    }

    /// Delivers an update. With feedback, its sender later hears whether the recipient lacked it.
    #[inline]
    fn take(&mut self, spread: &mut Spread<'_>, from: u32, to: u32, was_answer: bool) {
        let update = &mut spread.updates[0];
        let was_useful = update.take(from, to);
        if update.interests.is_some() && spread.gossip.interest == Interest::Feedback {
            self.go_on(spread, Message::new(to, from, Says::Feedback { was_answer, was_useful }));
        }
    }

    /// Sends the update, unless the recipient is already down. Returns whether it will arrive.
    #[inline]
    fn posts(&mut self, spread: &mut Spread<'_>, from: u32, to: u32) -> bool {
        let is_sent = spread.partners.members.is_up(to);
        let arrives = is_sent && spread.updates[0].post(spread.gossip, &mut spread.prng, from, to);
        self.updates += u64::from(arrives);
        arrives
    }

    #[inline]
    fn go_on(&mut self, spread: &mut Spread<'_>, message: Message) {
        let ticks = self.time(&mut spread.prng);
        self.later.plan(ticks, message);
    }

    /// Draws the travel time of a message, in ticks.
    #[inline]
    fn time(&self, prng: &mut Prng) -> usize {
        1 + prng.below(2 * self.mean - 1) as usize
    }
}
