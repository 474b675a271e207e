//! Bitsets of nodes.

/// Set of nodes, one bit each.
#[derive(Clone, Debug, Default)]
pub(super) struct Bits {
    words: Vec<u64>,
    /// Mask of the bits in the last word that stand for nodes.
    last: u64,
}

impl Bits {
    /// Creates an empty set for `nodes` nodes.
    pub(super) fn new(nodes: usize) -> Self {
        Self { words: vec![0; nodes.div_ceil(64)], last: u64::MAX >> (nodes.wrapping_neg() % 64) }
    }

    /// Creates the set of all `nodes` nodes.
    pub(super) fn all(nodes: usize) -> Self {
        let mut all = Self::new(nodes);
        all.words.fill(u64::MAX);
        if let Some(word) = all.words.last_mut() {
            *word = all.last;
        }
        all
    }

    #[inline]
    pub(super) fn has(&self, node: u32) -> bool {
        self.words[node as usize / 64] >> (node % 64) & 1 == 1
    }

    #[inline]
    pub(super) fn add(&mut self, node: u32) {
        self.words[node as usize / 64] |= 1 << (node % 64);
    }

    #[inline]
    pub(super) fn add_if(&mut self, node: u32, is_in: bool) {
        self.words[node as usize / 64] |= u64::from(is_in) << (node % 64);
    }

    #[inline]
    pub(super) fn drop(&mut self, node: u32) {
        self.words[node as usize / 64] &= !(1 << (node % 64));
    }

    /// Removes the nodes of `word` from the word at `index`.
    #[inline]
    pub(super) fn remove(&mut self, index: usize, word: u64) {
        self.words[index] &= !word;
    }

    /// Returns the number of nodes, in the set or not.
    pub(super) fn nodes(&self) -> usize {
        self.words.len() * 64 - self.last.leading_zeros() as usize
    }

    /// Returns the number of words.
    pub(super) fn len(&self) -> usize {
        self.words.len()
    }

    /// Returns the word at `index`, which stands for 64 nodes.
    #[inline]
    pub(super) fn word(&self, index: usize) -> u64 {
        self.words[index]
    }

    /// Returns the word at `index` of the set of all nodes.
    #[inline]
    pub(super) fn everyone(&self, index: usize) -> u64 {
        if index + 1 == self.words.len() { self.last } else { u64::MAX }
    }

    pub(super) fn count(&self) -> u64 {
        self.words.iter().map(|word| u64::from(word.count_ones())).sum()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.words.iter().all(|&word| word == 0)
    }

    pub(super) fn clear(&mut self) {
        self.words.fill(0);
    }

    /// Adds all nodes of another set.
    pub(super) fn add_all(&mut self, others: &Self) {
        self.words.iter_mut().zip(&others.words).for_each(|(word, other)| *word |= other);
    }
}

/// Calls `each` for every node of the word at `index`, in order.
#[inline]
pub(super) fn for_each_of(index: usize, mut word: u64, mut each: impl FnMut(u32)) {
    let first = index as u32 * 64;
    if word == u64::MAX {
        return (first..first + 64).for_each(each);
    }
    while word != 0 {
        each(first + word.trailing_zeros());
        word &= word - 1;
    }
}
