//! Chunks to receive into and to build in, used again when the last handle on them is gone.
//!
//! The pool keeps one handle on each chunk. A chunk is free ("home") when that handle is the only one left, so its
//! slices may be dropped on any thread without returning it.

use std::collections::VecDeque;

use bytes::BytesMut;

/// A bounded set of chunks of one size.
///
/// Slicing avoids copies, but a small frame pins its whole chunk. The bound must therefore cover all owners: rings,
/// logs and links (see [`crate::Options::chunks`]).
#[derive(Debug)]
pub struct Pool {
    chunk_bytes: usize,
    limit: usize,
    made: usize,
    /// Counts the chunks that were asked for.
    taken: u64,
    /// A handle on each chunk that was given back, in that order.
    kept: VecDeque<BytesMut>,
}

/// The longest sleep while a connection waits for a chunk, because no event signals that one is free.
pub const STARVED_NS: u64 = 500_000;
/// The number of newest and of oldest chunks that `take` looks at before it makes another.
const GLANCES: usize = 8;
/// Calls of `take` between two releases of surplus chunks: allocating one costs as much as dozens of uses.
const SHED_EVERY: u64 = 64;

impl Pool {
    /// An empty pool; chunks are made when they are first needed.
    pub fn new(chunk_bytes: usize, limit: usize) -> Self {
        Self { chunk_bytes, limit, made: 0, taken: 0, kept: VecDeque::new() }
    }

    /// Returns an empty chunk with its full capacity, or `None` if all are in use.
    ///
    /// Prefers the free chunk that was returned last, which is the most likely to be in the cache.
    pub fn take(&mut self) -> Option<BytesMut> {
        self.taken = self.taken.wrapping_add(1);
        if self.taken.is_multiple_of(SHED_EVERY) {
            self.shed();
        }
        let count = self.kept.len();
        let oldest = if self.made < self.limit { GLANCES } else { usize::MAX };
        let newest_first = (0..count).rev().take(GLANCES);
        let oldest_first = (0..count.saturating_sub(GLANCES)).take(oldest);
        if let Some(free) = newest_first.chain(oldest_first).find(|&at| self.kept[at].try_reclaim(self.chunk_bytes)) {
            let newest = self.newest_free(free);
            return self.kept.remove(newest);
        }
        (self.made < self.limit).then(|| {
            self.made += 1;
            BytesMut::with_capacity(self.chunk_bytes)
        })
    }

    /// Returns the place of the last free chunk, given that of a `free` one. Logs release their chunks in order, so this is a
    /// binary search; with another order it finds an earlier free chunk.
    fn newest_free(&mut self, mut free: usize) -> usize {
        let mut held = self.kept.len();
        while held - free > 1 {
            let middle = free.midpoint(held);
            if self.kept[middle].try_reclaim(self.chunk_bytes) { free = middle } else { held = middle }
        }
        free
    }

    /// Releases the coldest chunk if both it and the middle one are free, which means that a burst left too many.
    fn shed(&mut self) {
        let middle = self.kept.len() / 2;
        if middle >= GLANCES
            && self.kept[0].try_reclaim(self.chunk_bytes)
            && self.kept[middle].try_reclaim(self.chunk_bytes)
        {
            self.kept.pop_front();
            self.made -= 1;
        }
    }

    /// Returns a chunk to the pool, and drops its content. Earlier slices of it stay valid.
    pub fn give(&mut self, mut chunk: BytesMut) {
        chunk.clear();
        self.kept.push_back(chunk);
    }

    /// Returns the number of all chunks, free or not.
    pub fn made(&self) -> usize {
        self.made
    }

    /// Returns the number of chunks that nobody but the pool holds.
    pub fn home(&mut self) -> usize {
        let chunk_bytes = self.chunk_bytes;
        self.kept.iter_mut().filter_map(|chunk| chunk.try_reclaim(chunk_bytes).then_some(())).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chunk_comes_home_with_its_last_slice() {
        let mut pool = Pool::new(1024, 1);
        let mut chunk = pool.take().expect("one chunk");
        chunk.extend_from_slice(b"some bytes");
        let address = chunk.as_ptr();
        let slice = chunk.split_to(4).freeze();
        pool.give(chunk);
        assert_eq!((pool.home(), pool.take()), (0, None), "a slice is out");
        std::thread::spawn(move || drop(slice)).join().expect("the other thread drops it");
        let chunk = pool.take().expect("it is home");
        assert_eq!((chunk.as_ptr(), chunk.capacity(), chunk.len()), (address, 1024, 0));
        assert_eq!(pool.made(), 1);
    }

    #[test]
    fn a_pinned_chunk_does_not_stop_the_others() {
        let mut pool = Pool::new(64, 3);
        let mut pinned = pool.take().expect("first");
        pinned.extend_from_slice(b"x");
        let _slice = pinned.split().freeze();
        pool.give(pinned);
        for _ in 0..10 {
            let chunk = pool.take().expect("another");
            pool.give(chunk);
        }
        assert_eq!(pool.made(), 2);
    }

    #[test]
    fn behind_a_long_log_the_chunk_that_was_freed_last_is_used_first() {
        let mut pool = Pool::new(64, 100);
        let burst: Vec<_> = (0..50).map_while(|_| pool.take()).collect();
        let mut log = Vec::new();
        for mut chunk in burst {
            chunk.extend_from_slice(b"x");
            log.push(chunk.split().freeze());
            pool.give(chunk);
        }
        let last_trimmed = log[19].as_ptr();
        log.drain(..20);
        assert_eq!(pool.take().expect("twenty are free").as_ptr(), last_trimmed);
    }

    #[test]
    fn chunks_of_a_burst_are_freed_after_it() {
        let mut pool = Pool::new(64, 100);
        let burst: Vec<_> = std::iter::from_fn(|| pool.take()).collect();
        assert_eq!((burst.len(), pool.made()), (100, 100));
        burst.into_iter().for_each(|chunk| pool.give(chunk));
        for _ in 0..10_000 {
            let chunk = pool.take().expect("there are many");
            pool.give(chunk);
        }
        assert!(pool.made() < 3 * GLANCES, "{}", pool.made());
    }
}
