//! The text of Loro.

use loro::cursor::{Cursor, Side};
use loro::{ExportMode, LoroDoc, VersionVector};
use quorumbench_protocols::crdt::Editor;

/// A copy of a text in Loro.
#[derive(Debug)]
pub struct LoroText {
    doc: LoroDoc,
    text: loro::LoroText,
    marker: Cursor,
    /// The position after the marker, until the next merge or edit before it.
    start: Option<usize>,
    /// The ends of the changes that had to wait when they came.
    pending: VersionVector,
}

impl LoroText {
    /// The crate and its version.
    pub const VERSION: &str = "loro 1.17.1";
}

fn open(peer: u64) -> (LoroDoc, loro::LoroText) {
    let doc = LoroDoc::new();
    doc.set_peer_id(peer).expect("a valid peer");
    let text = doc.get_text("text");
    (doc, text)
}

impl Editor for LoroText {
    fn new(author: u32, template: &str) -> Self {
        let (first, text) = open(0);
        text.insert(0, template).expect("the start of a text");
        let update = first.export(ExportMode::all_updates()).expect("a document with its history");
        let (doc, text) = open(u64::from(author) + 1);
        doc.import(&update).expect("the template fits an empty text");
        let marker = text.get_cursor(author as usize, Side::Middle).expect("a marker for each author");
        Self { doc, text, marker, start: None, pending: VersionVector::new() }
    }

    fn splice(&mut self, position: usize, deleted: usize, inserted: &str) -> Vec<u8> {
        self.start.take_if(|start| position < *start);
        let before = self.doc.oplog_vv();
        self.text
            .delete(position, deleted)
            .and_then(|()| self.text.insert(position, inserted))
            .expect("a place in the text");
        self.doc.commit();
        self.doc.export(ExportMode::updates(&before)).expect("a document with its history")
    }

    fn merge(&mut self, updates: Vec<Vec<u8>>) -> Result<(), String> {
        self.start = None;
        let status = self.doc.import_batch(&updates).map_err(|error| error.to_string())?;
        for (&peer, &(_, end)) in status.pending.iter().flat_map(loro::VersionRange::iter) {
            self.pending.extend_to_include_end_id(loro::ID::new(peer, end));
        }
        Ok(())
    }

    fn section_start(&mut self) -> usize {
        let find = || self.doc.get_cursor_pos(&self.marker).map_or(0, |found| found.current.pos + 1);
        *self.start.get_or_insert_with(find)
    }

    fn text(&mut self) -> String {
        self.text.to_string()
    }

    fn is_waiting(&mut self) -> bool {
        !self.doc.oplog_vv().includes_vv(&self.pending)
    }
}
