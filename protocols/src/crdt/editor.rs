//! The interface of a shared text.

/// An author's copy of a text that several edit. Positions count Unicode code points.
///
/// All copies begin with one template, which has a marker character for each author. Author `i` follows marker `i`.
pub trait Editor: Send {
    /// Creates an author's copy of the template.
    fn new(author: u32, template: &str) -> Self
    where
        Self: Sized;

    /// Replaces `deleted` characters at a position, and returns the update for the other copies.
    ///
    /// # Panics
    /// If the text ends earlier.
    fn splice(&mut self, position: usize, deleted: usize, inserted: &str) -> Vec<u8>;

    /// Merges updates in one call. They may be repeated, or come before those that they depend on.
    ///
    /// # Errors
    /// If an update is malformed; the text says why.
    fn merge(&mut self, updates: Vec<Vec<u8>>) -> Result<(), String>;

    /// Returns the position after this author's marker.
    fn section_start(&mut self) -> usize;

    /// Returns the whole text.
    fn text(&mut self) -> String;

    /// Returns whether an update waits for one that has not come.
    fn is_waiting(&mut self) -> bool;
}
