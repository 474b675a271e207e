//! A queue that can grow to millions of items, and never copies or frees them all at once.

use std::collections::{VecDeque, vec_deque};
use std::ops::Range;

/// A queue in chunks of a fixed length, with the sum of its items' bytes.
///
/// A single `VecDeque` doubles by copying, which stalls a node with a long log beyond its election timeout. A short queue
/// is one ring all the same, and allocates nothing once it has its size.
#[derive(Clone, Debug)]
pub struct ChunkedQueue<T> {
    /// The items before `newest`. All chunks are full, except that the first may have lost its front.
    older: VecDeque<Chunk<T>>,
    older_len: usize,
    older_bytes: usize,
    newest: Chunk<T>,
    /// Removed chunks, which later calls free one at a time.
    removed: Vec<Chunk<T>>,
}

/// An item that holds bytes.
pub trait HasBytes {
    /// The bytes that count towards [`ChunkedQueue::bytes`].
    fn bytes(&self) -> usize;
}

#[derive(Clone, Debug)]
struct Chunk<T> {
    items: VecDeque<T>,
    bytes: usize,
}

impl<T> Default for ChunkedQueue<T> {
    fn default() -> Self {
        let newest = Chunk { items: VecDeque::new(), bytes: 0 };
        Self { older: VecDeque::new(), older_len: 0, older_bytes: 0, newest, removed: Vec::new() }
    }
}

impl<T: HasBytes> ChunkedQueue<T> {
    /// Appends an item.
    #[inline(always)]
    pub fn push(&mut self, item: T) {
        if self.newest.items.len() == CHUNK_ITEMS {
            self.begin_chunk();
        }
        self.newest.bytes += item.bytes();
        self.newest.items.push_back(item);
    }

    /// Appends items in order.
    #[inline(always)]
    pub(crate) fn extend(&mut self, mut items: impl ExactSizeIterator<Item = T>) {
        if items.len() == 1 {
            return items.for_each(|item| self.push(item));
        }
        while self.newest.items.len() + items.len() > CHUNK_ITEMS {
            let room = CHUNK_ITEMS - self.newest.items.len();
            items.by_ref().take(room).for_each(|item| self.push(item));
            self.begin_chunk();
        }
        let before = self.newest.items.len();
        self.newest.items.extend(items);
        self.newest.bytes += self.newest.items.range(before..).map(T::bytes).sum::<usize>();
    }

    /// Replaces the item at an index, which must exist, and returns the old one.
    pub(crate) fn replace(&mut self, index: usize, item: T) -> T {
        let (_, at) = self.locate(index);
        let bytes = item.bytes();
        let is_older = index < self.older_len;
        // Only the first chunk can be short, so the number of items before a chunk gives its position.
        let chunk = if is_older { &mut self.older[(index - at).div_ceil(CHUNK_ITEMS)] } else { &mut self.newest };
        let old = std::mem::replace(&mut chunk.items[at], item);
        chunk.bytes = chunk.bytes + bytes - old.bytes();
        if is_older {
            self.older_bytes = self.older_bytes + bytes - old.bytes();
        }
        old
    }

    /// Removes the first `count` items, which must exist. Each call frees at most two chunks, so call it regularly.
    #[inline]
    pub fn remove_front(&mut self, mut count: usize) {
        self.removed.pop();
        while let Some(first) = self.older.front_mut().filter(|_| count > 0) {
            let taken = count.min(first.items.len());
            count -= taken;
            self.older_len -= taken;
            if taken < first.items.len() {
                self.older_bytes -= first.remove(0..taken);
            } else {
                self.older_bytes -= first.bytes;
                self.removed.extend(self.older.pop_front());
            }
        }
        // Under a light load one item leaves at a time, for which a drain takes five times as many instructions.
        if count == 1
            && let Some(first) = self.newest.items.pop_front()
        {
            self.newest.bytes -= first.bytes();
        } else if count > 0 {
            self.newest.remove(0..count);
        }
    }

    /// Removes all items after the first `len`.
    pub fn truncate(&mut self, len: usize) {
        while len < self.older_len {
            let Some(before) = self.older.pop_back() else { break };
            self.older_len -= before.items.len();
            self.older_bytes -= before.bytes;
            self.removed.push(std::mem::replace(&mut self.newest, before));
        }
        let end = self.newest.items.len();
        self.newest.remove(end.min(len - self.older_len)..end);
    }

    /// Returns the item at an index.
    #[inline]
    pub fn get(&self, index: usize) -> Option<&T> {
        let (chunk, at) = self.locate(index);
        chunk.items.get(at)
    }

    /// Returns the last item.
    pub fn last(&self) -> Option<&T> {
        self.get(self.len().checked_sub(1)?)
    }

    /// Lists the items at some indexes, which must exist, chunk by chunk.
    #[inline]
    pub fn runs(&self, mut indexes: Range<usize>) -> impl Iterator<Item = vec_deque::Iter<'_, T>> {
        assert!(indexes.end <= self.len(), "the queue has these items");
        std::iter::from_fn(move || {
            let (chunk, at) = (!indexes.is_empty()).then(|| self.locate(indexes.start))?;
            let len = indexes.len().min(chunk.items.len() - at);
            indexes.start += len;
            Some(chunk.items.range(at..at + len))
        })
    }

    /// Returns the item at an index, with those that follow it in memory.
    #[inline(always)]
    pub(crate) fn slice_from(&self, index: usize) -> &[T] {
        let (chunk, at) = self.locate(index);
        let (front, back) = chunk.items.as_slices();
        if at < front.len() { &front[at..] } else { &back[at - front.len()..] }
    }

    /// Returns the number of items before the first one that is not `is_before`. The items must be sorted by that.
    pub fn partition_point(&self, is_before: impl Fn(&T) -> bool) -> usize {
        let whole = self.older.partition_point(|chunk| chunk.items.back().is_some_and(&is_before));
        let passed: usize = self.older.range(..whole).map(|chunk| chunk.items.len()).sum();
        passed + self.older.get(whole).unwrap_or(&self.newest).items.partition_point(is_before)
    }

    /// The number of items.
    #[inline]
    pub fn len(&self) -> usize {
        self.older_len + self.newest.items.len()
    }

    /// Returns whether there is no item.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The bytes of all items.
    pub fn bytes(&self) -> usize {
        self.older_bytes + self.newest.bytes
    }

    #[cold]
    fn begin_chunk(&mut self) {
        // Freeing keeps pace with growth, however rarely items are removed.
        self.removed.pop();
        let full = std::mem::replace(&mut self.newest, Chunk { items: VecDeque::with_capacity(CHUNK_ITEMS), bytes: 0 });
        self.older_len += full.items.len();
        self.older_bytes += full.bytes;
        self.older.push_back(full);
    }

    /// Returns the chunk that has an index, and the index within it.
    #[inline]
    fn locate(&self, index: usize) -> (&Chunk<T>, usize) {
        if index >= self.older_len {
            return (&self.newest, index - self.older_len);
        }
        match index.checked_sub(self.older[0].items.len()) {
            None => (&self.older[0], index),
            Some(later) => (&self.older[1 + later / CHUNK_ITEMS], later % CHUNK_ITEMS),
        }
    }
}

impl<T: HasBytes> Chunk<T> {
    /// Removes some items, and returns their bytes.
    #[inline]
    fn remove(&mut self, indexes: Range<usize>) -> usize {
        let bytes = self.items.range(indexes.clone()).map(T::bytes).sum();
        self.items.drain(indexes);
        self.bytes -= bytes;
        bytes
    }
}

/// Items of a chunk. Freeing one takes about a tenth of a millisecond.
const CHUNK_ITEMS: usize = 8192;

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use super::*;
    use crate::prng::Prng;

    impl HasBytes for usize {
        fn bytes(&self) -> usize {
            self % 7
        }
    }

    impl HasBytes for Rc<()> {
        fn bytes(&self) -> usize {
            1
        }
    }

    #[test]
    fn it_behaves_as_one_deque() {
        let (mut queue, mut model) = (ChunkedQueue::default(), VecDeque::new());
        let mut prng = Prng::new(1);
        let mut below = |end: usize| prng.below(end as u64) as usize;
        let mut next = 0;
        for _ in 0..300 {
            let count = [below(5), CHUNK_ITEMS, below(3 * CHUNK_ITEMS), model.len()][below(4)];
            let fewer = count.min(model.len());
            match below(4) {
                0 => {
                    queue.remove_front(fewer);
                    model.drain(..fewer);
                }
                1 => {
                    queue.truncate(model.len() - fewer);
                    model.truncate(model.len() - fewer);
                }
                _ => {
                    let items = next..next + count.min(3 * CHUNK_ITEMS);
                    next = items.end;
                    queue.extend(items.clone());
                    model.extend(items);
                }
            }
            assert_eq!((queue.len(), queue.last()), (model.len(), model.back()));
            assert_eq!(queue.bytes(), model.iter().map(HasBytes::bytes).sum::<usize>());
            let end = below(model.len() + 1);
            let start = below(end + 1);
            assert!(queue.runs(start..end).flatten().eq(model.range(start..end)));
            assert_eq!(queue.get(end), model.get(end));
            let slice = queue.slice_from(start);
            assert_eq!(slice.is_empty(), start == model.len());
            assert!(slice.iter().eq(model.range(start..start + slice.len())));
            let bound = model.get(start).copied().unwrap_or(next);
            assert_eq!(queue.partition_point(|&item| item < bound), start);
            if start < model.len() {
                let others = queue.bytes() - bound.bytes();
                assert_eq!((queue.replace(start, 3), queue.get(start), queue.bytes()), (bound, Some(&3), others + 3));
                queue.replace(start, bound);
            }
        }
    }

    #[test]
    fn a_long_queue_moves_no_item_and_frees_them_in_steps() {
        let (mut queue, shared) = (ChunkedQueue::default(), Rc::new(()));
        (0..CHUNK_ITEMS).for_each(|_| queue.push(shared.clone()));
        let first = queue.get(0).map(std::ptr::from_ref);
        (CHUNK_ITEMS..20 * CHUNK_ITEMS).for_each(|_| queue.push(shared.clone()));
        assert_eq!(queue.get(0).map(std::ptr::from_ref), first);
        for _ in 0..20 {
            let before = Rc::strong_count(&shared);
            queue.remove_front(queue.len());
            assert!(queue.is_empty() && before - Rc::strong_count(&shared) <= 2 * CHUNK_ITEMS);
        }
        assert_eq!(Rc::strong_count(&shared), 1);
    }
}
