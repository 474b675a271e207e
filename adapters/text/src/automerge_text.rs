//! The text of Automerge.

use automerge::transaction::Transactable;
use automerge::{ActorId, Automerge, Change, Cursor, ObjId, ObjType, ROOT, ReadDoc, TextEncoding};
use quorumbench_protocols::crdt::Editor;

/// A copy of a text in Automerge.
#[derive(Debug)]
pub struct AutomergeText {
    doc: Automerge,
    text: ObjId,
    marker: Cursor,
    /// The position after the marker, until the next merge or edit before it.
    start: Option<usize>,
}

impl AutomergeText {
    /// The crate and its version.
    pub const VERSION: &str = "automerge 0.12.0";
}

impl Editor for AutomergeText {
    /// Every copy makes the same first change, so that all have one text object.
    fn new(author: u32, template: &str) -> Self {
        let mut doc = Automerge::new_with_encoding(TextEncoding::UnicodeCodePoint).with_actor(ActorId::from([0]));
        let mut writing = doc.transaction();
        let text = writing.put_object(ROOT, "text", ObjType::Text).expect("the root is a map");
        writing.splice_text(&text, 0, 0, template).expect("the start of a text");
        writing.commit();
        doc.set_actor(ActorId::from([u8::try_from(author + 1).expect("at most 255 authors")]));
        let marker = doc.get_cursor(&text, author as usize, None).expect("a marker for each author");
        Self { doc, text, marker, start: None }
    }

    fn splice(&mut self, position: usize, deleted: usize, inserted: &str) -> Vec<u8> {
        self.start.take_if(|start| position < *start);
        let mut writing = self.doc.transaction();
        writing.splice_text(&self.text, position, deleted.cast_signed(), inserted).expect("a place in the text");
        let (hash, _) = writing.commit();
        hash.and_then(|hash| self.doc.get_change_by_hash(&hash))
            .map_or_else(Vec::new, |change| change.raw_bytes().into())
    }

    /// An edit that changes nothing has an empty update.
    fn merge(&mut self, updates: Vec<Vec<u8>>) -> Result<(), String> {
        self.start = None;
        let changes = updates.into_iter().filter(|bytes| !bytes.is_empty()).map(Change::from_bytes);
        let changes = changes.collect::<Result<Vec<_>, _>>().map_err(|error| error.to_string())?;
        self.doc.apply_changes(changes).map_err(|error| error.to_string())
    }

    fn section_start(&mut self) -> usize {
        let find = || self.doc.get_cursor_position(&self.text, &self.marker, None).map_or(0, |marker| marker + 1);
        *self.start.get_or_insert_with(find)
    }

    fn text(&mut self) -> String {
        self.doc.text(&self.text).expect("a text object")
    }

    fn is_waiting(&mut self) -> bool {
        !self.doc.get_missing_deps(&[]).is_empty()
    }
}
