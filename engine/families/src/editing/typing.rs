//! Makes a store type: each command is the replica's next edit, and a delta has the editor's updates.
//!
//! A replica types only after its own marker. The right text is therefore known under any network: each section is the
//! result of as many of its author's edits as were merged.
//!
//! A replica applies an edit, responds, and sends the editor's update to the other replicas. Local edits wait while
//! remote updates are merged.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use quorumbench_config::spec::Point;
use quorumbench_node::load::batch::BatchHead;
use quorumbench_node::load::request::Request;
use quorumbench_node::replica::store::{Coordination, Merge, Store};
use quorumbench_protocols::crdt::Editor;
use quorumbench_protocols::deltas::Delta;
use quorumbench_protocols::{Config, Frame, Nanos, NodeId, Payload, Slot};
use serde::{Deserialize, Serialize};

use super::editors::EditorName;
use super::edits::{Edit, Edits, PlainText};
use super::keys::{EDITOR, TRACE, is_editing};
use super::trace;

pub(super) struct Typing {
    id: NodeId,
    editor: Box<dyn Editor>,
    trace: Option<Arc<[Edit]>>,
    edits: Edits,
    /// The progress of each author, this one included.
    authors: Vec<Author>,
    /// The updates that have come in this turn, each author's in order.
    updates: Vec<Vec<u8>>,
    /// True in real time, where merges are timed.
    is_timed: bool,
    window: Range<Nanos>,
    notes: TypingNotes,
}

#[derive(Default)]
struct Author {
    seed: u64,
    edits: u64,
    /// Deltas beyond a gap, by their first edit.
    early: BTreeMap<u64, (Nanos, Updates)>,
}

/// The body of a delta.
#[derive(Serialize, Deserialize)]
struct Updates {
    /// The seed of the author's typist.
    seed: u64,
    /// The number of the author's earlier edits.
    first: u64,
    each: Vec<Vec<u8>>,
}

/// The measurements of a replica in the window, and the verdict on its text at the end.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct TypingNotes {
    pub(super) edits: u64,
    pub(super) update_bytes: u64,
    pub(super) longest_merge_ns: Option<u64>,
    pub(super) largest_merge: u64,
    /// The edits of all authors that it has merged or typed.
    pub(super) known_edits: u64,
    pub(super) is_waiting: bool,
    /// The first character that is wrong, unless the editor is waiting.
    pub(super) wrong_from: Option<usize>,
}

pub(super) fn of_point(point: &Point, config: &Config, seed: u64) -> Option<Box<dyn Coordination>> {
    let adapter = is_editing(point).then(|| point.get::<EditorName>(&EDITOR).adapter())?;
    let editor =
        (adapter.expect("the build has the editor").new)(config.id.0, &MARKER.to_string().repeat(config.voters.len()));
    let trace =
        point.get::<Option<PathBuf>>(&TRACE).map(|path| trace::load(&path).expect("the trace was read before the run"));
    let mut authors: Vec<Author> = config.voters.iter().map(|_| Author::default()).collect();
    authors[config.id.0 as usize].seed = seed;
    Some(Box::new(Typing {
        id: config.id,
        editor,
        edits: Edits::new(trace.clone(), seed),
        trace,
        authors,
        updates: Vec::new(),
        is_timed: !point.is_virtual(),
        window: Nanos::ZERO..Nanos::ZERO,
        notes: TypingNotes::default(),
    }))
}

impl Typing {
    /// Returns the text that the known edits give.
    fn expected(&self) -> impl Iterator<Item = char> {
        self.authors.iter().flat_map(|author| {
            let mut edits = Edits::new(self.trace.clone(), author.seed);
            let mut section = PlainText::default();
            (0..author.edits).for_each(|_| _ = section.splice(&edits.next_edit()));
            std::iter::once(MARKER).chain(section.characters()).collect::<Vec<_>>()
        })
    }
}

impl Coordination for Typing {
    fn on_write(&mut self, store: &mut Store, now: Nanos, head: &BatchHead, _: &Payload) {
        let start = self.editor.section_start();
        let type_next = |_| {
            let Edit(position, deleted, inserted) = self.edits.next_edit();
            self.editor.splice(start + position, deleted, &inserted)
        };
        let each: Vec<Vec<u8>> = (0..head.commands).map(type_next).collect();
        if self.window.contains(&now) {
            self.notes.edits += u64::from(head.commands);
            self.notes.update_bytes += each.iter().map(|update| update.len() as u64).sum::<u64>();
        }
        let own = &mut self.authors[self.id.0 as usize];
        let body =
            postcard::to_allocvec(&Updates { seed: own.seed, first: own.edits, each }).expect("bytes and numbers");
        own.edits += u64::from(head.commands);
        store.contents.work.commands += u64::from(head.commands);
        store.contents.count(Merge { origin: self.id, accepted_at: now, writes: head.commands });
        let delta = Delta { stamp: store.exchange.stamp(now), accepted_at: now, body: Bytes::from(body).into() };
        store.exchange.publish(delta, &mut store.outbox);
        store.sessions.apply(head, Bytes::new());
        store.answer(head, Request::Applied { first: head.sequence, batches: 1, slot: Slot::ZERO }, Bytes::new());
    }

    fn on_message(&mut self, store: &mut Store, now: Nanos, frame: &Frame) -> Option<()> {
        let Some(Delta { stamp, accepted_at, body }) = store.exchange.receive(now, frame, &mut store.outbox).ok()?
        else {
            return Some(());
        };
        let updates: Updates = postcard::from_bytes(&body.pieces().concat()).ok()?;
        let author = &mut self.authors[stamp.node.0 as usize];
        author.early.insert(updates.first, (accepted_at, updates));
        while let Some((accepted_at, Updates { seed, each, .. })) = author.early.remove(&author.edits) {
            store.contents.count(Merge { origin: stamp.node, accepted_at, writes: each.len() as u32 });
            (author.seed, author.edits) = (seed, author.edits + each.len() as u64);
            self.updates.extend(each);
        }
        Some(())
    }

    /// Merges the turn's updates in one call: some libraries take a hundred times as long with a call for each.
    fn end_turn(&mut self, store: &mut Store, now: Nanos) {
        let count = self.updates.len() as u64;
        if count == 0 {
            return;
        }
        let began = self.is_timed.then(std::time::Instant::now);
        store.contents.stats.malformed += u64::from(self.editor.merge(std::mem::take(&mut self.updates)).is_err());
        store.contents.work.commands += count;
        if self.window.contains(&now) {
            self.notes.longest_merge_ns =
                self.notes.longest_merge_ns.max(began.map(|began| began.elapsed().as_nanos() as u64));
            self.notes.largest_merge = self.notes.largest_merge.max(count);
        }
    }

    fn measure(&mut self, window: Range<Nanos>) {
        self.window = window;
    }

    fn take_notes(&mut self) -> Vec<u8> {
        let text = self.editor.text();
        self.notes.known_edits = self.authors.iter().map(|author| author.edits).sum();
        self.notes.is_waiting = self.editor.is_waiting();
        self.notes.wrong_from = trace::first_difference(self.expected(), &text).filter(|_| !self.notes.is_waiting);
        postcard::to_allocvec(&self.notes).expect("numbers")
    }
}

/// The character before each section.
const MARKER: char = '#';
