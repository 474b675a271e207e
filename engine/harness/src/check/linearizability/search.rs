//! Wing & Gong's search over one register.
//!
//! Invocations and returns stand in a list in time order. To linearize an operation is to remove both of its entries; only
//! operations invoked before the first return still in the list can be next. When none can, the search takes its last choice
//! back. It never enters a state twice (a state is the set of linearized operations and the register's value): that is
//! Lowe's addition, and keeps the search linear for most histories.
//!
//! A register allows shortcuts, which never change the verdict:
//!
//! - A get that can be next and reads the current value is linearized at once. It changes nothing, so any order that is
//!   valid without it is also valid after it. The next choice is therefore always a write.
//! - A write whose value no get is left to read is linearized as soon as a write has to come. Whichever write comes next can follow
//!   it immediately and overwrite it. There is no choice among such writes.
//! - A write that may not have taken effect is only chosen if a get reads it right away; otherwise the order is as valid
//!   without it.
//! - Of several writes of one value, only the first to return is tried, since any other can take its later place.
//! - If all gets of a value that are left can be next, and so can a write of it, no other write is tried.
//! - The last write of a value must be followed by all gets of it that are left.
//! - If the first return is that of a get, some write of its value must be among those that can be next.

use std::cmp::Reverse;
use std::collections::HashSet;

use super::Limits;
use super::prepare::{ABSENT, Item, Register, RegisterEffect};

/// Result of a search.
#[derive(Debug)]
pub(super) enum Found {
    /// Some order is valid.
    Order,
    /// No order is valid. `before` is the end of the longest valid beginning, and `blocked` the items of which none can be
    /// next.
    Stuck { before: Vec<usize>, blocked: Vec<usize> },
    /// A limit on steps or memory was reached.
    GaveUp,
}

/// Invocation or return of an item, as an entry of the linked list.
#[derive(Clone, Copy, Debug)]
struct Entry {
    item: usize,
    returns: bool,
    previous: usize,
    next: usize,
}

/// A chosen write, with the state to restore when the choice is taken back.
#[derive(Debug)]
struct Choice {
    /// Writes that are still to be tried in its place.
    untried: Vec<usize>,
    /// Number of items linearized before it.
    linearized: usize,
    /// Register's value before it.
    held: u32,
}

/// Numbers of the items of one value that are not linearized.
#[derive(Clone, Copy, Debug, Default)]
struct Left {
    reads: u32,
    writes: u32,
}

impl Left {
    fn count_of(all: &mut [Self], item: Item) -> &mut u32 {
        let left = &mut all[item.value as usize];
        if item.kind == RegisterEffect::Read { &mut left.reads } else { &mut left.writes }
    }
}

/// State of the search over one register.
pub(super) struct Search<'a> {
    register: &'a Register<'a>,
    limits: Limits,
    /// Linked list of invocations and returns. Entry 0 is both its head and its tail.
    list: Vec<Entry>,
    /// List entries of each item: its invocation, and its return or 0.
    entries: Vec<[usize; 2]>,
    /// Linearized items, in order.
    order: Vec<usize>,
    held: u32,
    done: Done,
    /// Items that are left, by value.
    left: Vec<Left>,
    /// False for two writes. Their search goes on to the get that shows a violation, since it needs no shortcut.
    has_choices: bool,
    choices: Vec<Choice>,
    seen: HashSet<Box<[u64]>>,
    memory_bytes: usize,
    steps: u64,
    stuck: (usize, Vec<usize>, Vec<usize>),
}

/// Value of the register after a write that no get read; it matches no get.
const UNREAD: u32 = u32::MAX;
/// Bytes that a visited state takes besides its words: the box, its part of the hash table, and the allocator's overhead.
const STATE_OVERHEAD: usize = 64;
/// Maximum number of operations shown from the end of the longest order.
const SHOWN_BEFORE: usize = 6;
/// Maximum number of operations shown that cannot be next, besides the one that must be.
const SHOWN_BLOCKED: usize = 16;

impl<'a> Search<'a> {
    pub(super) fn new(register: &'a Register<'a>, limits: Limits) -> Self {
        let ends = Entry { item: 0, returns: true, previous: register.events.len(), next: 1 };
        let mut list = vec![ends];
        let mut entries = vec![[0; 2]; register.items.len()];
        for &(item, returns) in &register.events {
            let at = list.len();
            entries[item][usize::from(returns)] = at;
            let next = if at == register.events.len() { 0 } else { at + 1 };
            list.push(Entry { item, returns, previous: at - 1, next });
        }
        list[0].next = usize::from(!register.events.is_empty());
        let mut left =
            vec![Left::default(); register.items.iter().map(|item| item.value as usize + 1).max().unwrap_or(0)];
        for &item in &register.items {
            *Left::count_of(&mut left, item) += 1;
        }
        Self {
            register,
            has_choices: left.iter().map(|left| left.writes).sum::<u32>() > 2,
            left,
            limits,
            list,
            entries,
            order: Vec::new(),
            held: ABSENT,
            done: Done::new(register.required, register.items.len()),
            choices: Vec::new(),
            seen: HashSet::new(),
            memory_bytes: 0,
            steps: 0,
            stuck: (0, Vec::new(), Vec::new()),
        }
    }

    /// Returns the number of visited states.
    pub(super) fn states(&self) -> u64 {
        self.seen.len() as u64
    }

    /// Returns the number of entries looked at.
    pub(super) fn steps(&self) -> u64 {
        self.steps
    }

    pub(super) fn run(&mut self) -> Found {
        self.take_reads();
        self.take_silent_writes();
        self.remember();
        let mut untried = self.candidates();
        loop {
            if self.done.required == self.register.required {
                return Found::Order;
            }
            if self.steps > self.limits.steps || self.memory_bytes > self.limits.memory_bytes {
                return Found::GaveUp;
            }
            if let Some(item) = untried.pop() {
                self.choices.push(Choice { untried, linearized: self.order.len(), held: self.held });
                untried = if self.choose(item) { self.candidates() } else { self.take_back() };
                continue;
            }
            self.note_stuck();
            if self.choices.is_empty() {
                let (_, before, blocked) = std::mem::take(&mut self.stuck);
                return Found::Stuck { before, blocked };
            }
            untried = self.take_back();
        }
    }

    /// Lists the items that can be next.
    fn next_items(&self) -> impl Iterator<Item = usize> {
        let entries = std::iter::successors(Some(self.list[self.list[0].next]), |entry| Some(self.list[entry.next]));
        entries.take_while(|entry| !entry.returns).map(|entry| entry.item)
    }

    /// Returns the writes that can be next, the most urgent last. A write that waits can serve more gets.
    fn candidates(&mut self) -> Vec<usize> {
        let items = &self.register.items;
        let mut next: Vec<usize> = self.next_items().collect();
        self.steps += next.len() as u64;
        next.sort_unstable_by_key(|&item| {
            (items[item].value, items[item].kind == RegisterEffect::Read, items[item].return_ns)
        });
        let mut writes = Vec::new();
        for alike in next.chunk_by(|&a, &b| items[a].value == items[b].value) {
            let (copies, reads) =
                alike.split_at(alike.partition_point(|&item| items[item].kind != RegisterEffect::Read));
            let Some(&write) = copies.first() else { continue };
            if !reads.is_empty() && reads.len() == self.left[items[write].value as usize].reads as usize {
                return vec![write];
            }
            if items[write].kind == RegisterEffect::Write || !reads.is_empty() {
                let due_ns = reads.first().map_or(u64::MAX, |&read| items[read].return_ns).min(items[write].return_ns);
                writes.push((Reverse(due_ns), write));
            }
        }
        writes.sort_unstable();
        writes.into_iter().map(|(_, item)| item).collect()
    }

    /// Linearizes a write and everything that follows from it. Returns false if no valid order can follow, or if the state
    /// was visited before.
    fn choose(&mut self, item: usize) -> bool {
        self.linearize(item);
        self.held = self.register.items[item].value;
        self.take_reads();
        let Left { reads, writes } = self.left[self.held as usize];
        self.take_silent_writes();
        if reads > 0 && writes == 0 && self.has_choices || !self.can_go_on() {
            self.note_stuck();
            return false;
        }
        self.remember()
    }

    /// Takes the last choice back. Returns the writes that are still to be tried in its place.
    fn take_back(&mut self) -> Vec<usize> {
        let choice = self.choices.pop().expect("each choice is undone at most once");
        for item in self.order.drain(choice.linearized..).rev() {
            self.done.set(item, false);
            *Left::count_of(&mut self.left, self.register.items[item]) += 1;
            for entry in self.entries[item].into_iter().filter(|&entry| entry > 0) {
                let Entry { previous, next, .. } = self.list[entry];
                self.list[previous].next = entry;
                self.list[next].previous = entry;
            }
        }
        self.held = choice.held;
        choice.untried
    }

    fn linearize(&mut self, item: usize) {
        // The return is removed first, so that the removed invocation still points to the next entry of the list.
        for entry in self.entries[item].into_iter().rev().filter(|&entry| entry > 0) {
            let Entry { previous, next, .. } = self.list[entry];
            self.list[previous].next = next;
            self.list[next].previous = previous;
        }
        self.done.set(item, true);
        *Left::count_of(&mut self.left, self.register.items[item]) -= 1;
        self.order.push(item);
    }

    /// Linearizes all gets that can be next and read the current value.
    fn take_reads(&mut self) {
        let held = self.held;
        self.take_all(|item, _| item.kind == RegisterEffect::Read && item.value == held);
    }

    /// Linearizes all required writes that can be next and whose value no get is left to read.
    fn take_silent_writes(&mut self) {
        let before = self.order.len();
        self.take_all(|item, left| item.kind == RegisterEffect::Write && left.reads == 0);
        if self.order.len() > before {
            self.held = UNREAD;
        }
    }

    /// Linearizes all `wanted` items that can be next. One pass is enough, since the only other entries that this removes, the
    /// items' returns, are further ahead.
    fn take_all(&mut self, wanted: impl Fn(Item, Left) -> bool) {
        let mut at = self.list[0].next;
        while !self.list[at].returns {
            self.steps += 1;
            let item = self.list[at].item;
            let next = self.register.items[item];
            if wanted(next, self.left[next.value as usize]) {
                self.linearize(item);
            }
            at = self.list[at].next;
        }
    }

    /// Returns false if the operation that returns first can never be next.
    fn can_go_on(&mut self) -> bool {
        let mut at = self.list[0].next;
        let mut writes = false;
        let first = loop {
            match self.list[at] {
                _ if at == 0 => return true,
                Entry { item, returns: true, .. } => break item,
                Entry { item, next, .. } => {
                    writes |= self.register.items[item].kind != RegisterEffect::Read;
                    at = next;
                }
            }
        };
        let wanted = self.register.items[first];
        if wanted.kind != RegisterEffect::Read || !writes {
            return writes;
        }
        let mut at = self.list[0].next;
        while !self.list[at].returns {
            self.steps += 1;
            let Entry { item, next, .. } = self.list[at];
            if self.register.items[item].kind != RegisterEffect::Read && self.register.items[item].value == wanted.value
            {
                return true;
            }
            at = next;
        }
        false
    }

    /// Records the current state as visited. Returns false if it already was.
    fn remember(&mut self) -> bool {
        let state = self.done.state(self.held);
        let bytes = state.len() * size_of::<u64>() + STATE_OVERHEAD;
        let new = self.seen.insert(state);
        self.memory_bytes += if new { bytes } else { 0 };
        new
    }

    /// Records where the search is stuck, if it never came further.
    fn note_stuck(&mut self) {
        if self.order.len() < self.stuck.0 || !self.stuck.2.is_empty() && self.order.len() == self.stuck.0 {
            return;
        }
        let mut blocked = Vec::new();
        let mut at = self.list[0].next;
        while !self.list[at].returns && blocked.len() < SHOWN_BLOCKED {
            blocked.push(self.list[at].item);
            at = self.list[at].next;
        }
        // The operation that returns first must be shown, however many others there are.
        while !self.list[at].returns {
            at = self.list[at].next;
        }
        let first = self.list[at].item;
        if !blocked.contains(&first) {
            blocked.push(first);
        }
        let shown = self.order.len().saturating_sub(SHOWN_BEFORE);
        self.stuck = (self.order.len(), self.order[shown..].to_vec(), blocked);
    }
}

/// Set of linearized items.
///
/// Required items are linearized nearly in the order of their invocations. A few words therefore identify a state: the
/// position of the first gap, and the bits from there to the last one set.
#[derive(Debug)]
struct Done {
    bits: Vec<u64>,
    /// Bits of the items that may not have taken effect.
    maybe_bits: Vec<u64>,
    first_maybe: usize,
    /// Number of required items that are linearized.
    required: usize,
    /// Number of leading words that are full.
    full: usize,
}

impl Done {
    fn new(required: usize, items: usize) -> Self {
        let words = |count: usize| vec![0; count.div_ceil(64)];
        Self { bits: words(required), maybe_bits: words(items - required), first_maybe: required, required: 0, full: 0 }
    }

    fn set(&mut self, item: usize, done: bool) {
        if item >= self.first_maybe {
            let maybe = item - self.first_maybe;
            self.maybe_bits[maybe / 64] ^= 1 << (maybe % 64);
            return;
        }
        self.required = if done { self.required + 1 } else { self.required - 1 };
        self.full = self.full.min(item / 64);
        self.bits[item / 64] ^= 1 << (item % 64);
    }

    /// Encodes the state uniquely, in as few words as possible.
    fn state(&mut self, held: u32) -> Box<[u64]> {
        while self.bits.get(self.full) == Some(&u64::MAX) {
            self.full += 1;
        }
        let mut left = self.required - self.full * 64;
        let mut words = vec![u64::from(held) | (self.full as u64) << 32, 0];
        for &word in &self.bits[self.full..] {
            if left == 0 {
                break;
            }
            left -= word.count_ones() as usize;
            words.push(word);
        }
        words[1] = words.len() as u64;
        let maybe = self.maybe_bits.iter().rposition(|&word| word != 0).map_or(0, |last| last + 1);
        words.extend_from_slice(&self.maybe_bits[..maybe]);
        words.into()
    }
}
