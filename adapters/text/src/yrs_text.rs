//! The text of yrs, the Rust port of Yjs.
//!
//! The library can hold back updates whose causes it has, once an author's came out of order. So the adapter applies
//! the held ones again after each merge.

use quorumbench_protocols::crdt::Editor;
use yrs::updates::decoder::Decode;
use yrs::{
    Assoc, ClientID, Doc, GetString, IndexedSequence, OffsetKind, Options, ReadTxn, StickyIndex, Text, TextRef,
    Transact, Update, WriteTxn,
};

/// A copy of a text in yrs. It counts UTF-16 units, so no character may be above U+FFFF.
#[derive(Debug)]
pub struct YrsText {
    doc: Doc,
    text: TextRef,
    marker: StickyIndex,
    /// The position after the marker, until the next merge or edit before it.
    start: Option<usize>,
}

impl YrsText {
    /// The crate and its version.
    pub const VERSION: &str = "yrs 0.28.2";
}

fn open(client: u64) -> (Doc, TextRef) {
    let doc =
        Doc::with_options(Options { offset_kind: OffsetKind::Utf16, ..Options::with_client_id(ClientID::new(client)) });
    let text = doc.get_or_insert_text("text");
    (doc, text)
}

impl Editor for YrsText {
    fn new(author: u32, template: &str) -> Self {
        let (first, text) = open(0);
        let mut writing = first.transact_mut();
        text.insert(&mut writing, 0, template);
        let update = Update::decode_v1(&writing.encode_update_v1()).expect("an update of yrs");
        let (doc, text) = open(u64::from(author) + 1);
        doc.transact_mut().apply_update(update).expect("the template fits an empty text");
        let marker = text.sticky_index(&doc.transact(), author, Assoc::After).expect("a marker for each author");
        Self { doc, text, marker, start: None }
    }

    fn splice(&mut self, position: usize, deleted: usize, inserted: &str) -> Vec<u8> {
        self.start.take_if(|start| position < *start);
        let mut writing = self.doc.transact_mut();
        if deleted > 0 {
            self.text.remove_range(&mut writing, position as u32, deleted as u32);
        }
        self.text.insert(&mut writing, position as u32, inserted);
        writing.encode_update_v1()
    }

    fn merge(&mut self, updates: Vec<Vec<u8>>) -> Result<(), String> {
        self.start = None;
        let mut writing = self.doc.transact_mut();
        for bytes in updates {
            let update = Update::decode_v1(&bytes).map_err(|error| error.to_string())?;
            writing.apply_update(update).map_err(|error| error.to_string())?;
        }
        // After updates of one author came out of order, the library can hold some whose causes it has.
        writing.prune_pending().map_or(Ok(()), |held| writing.apply_update(held)).map_err(|error| error.to_string())
    }

    fn section_start(&mut self) -> usize {
        let find = || self.marker.get_offset(&self.doc.transact()).map_or(0, |offset| offset.index as usize + 1);
        *self.start.get_or_insert_with(find)
    }

    fn text(&mut self) -> String {
        self.text.get_string(&self.doc.transact())
    }

    fn is_waiting(&mut self) -> bool {
        self.doc.transact().has_missing_updates()
    }
}
