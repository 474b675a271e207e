//! The characters and tombstones in their order, in chunks, so that an edit moves few of them.

use super::update::Id;

#[derive(Clone, Debug)]
pub(super) struct Sequence {
    /// The chunks in the order of their creation.
    chunks: Vec<Chunk>,
    /// The chunks in the order of the text, and the number of characters in each.
    order: Vec<u32>,
    visible: Vec<u32>,
    /// The chunk of each element, by author and number.
    places: Vec<Vec<u32>>,
}

#[derive(Clone, Debug, Default)]
struct Chunk {
    elements: Vec<Element>,
    /// The chunk's index in the order of the text.
    rank: usize,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Element {
    pub(super) time: u64,
    pub(super) id: Id,
    /// `None` in a tombstone.
    pub(super) character: Option<char>,
}

impl Sequence {
    pub(super) fn new() -> Self {
        Self {
            chunks: vec![Chunk::default()],
            order: vec![0],
            visible: vec![0],
            places: vec![Vec::new(); 1 << u8::BITS],
        }
    }

    /// Inserts an author's next elements after `after`, and after those that follow it and are later.
    pub(super) fn insert(
        &mut self,
        after: Option<Id>,
        is_later: impl Fn(&Element) -> bool,
        elements: impl Iterator<Item = Element>,
    ) {
        let (mut rank, mut index) =
            after.and_then(|id| self.find(id)).map_or((0, 0), |(rank, index)| (rank, index + 1));
        loop {
            let rest = &self.at(rank)[index..];
            let skipped = rest.iter().take_while(|element| is_later(element)).count();
            index += skipped;
            if skipped < rest.len() || rank + 1 == self.order.len() {
                break;
            }
            (rank, index) = (rank + 1, 0);
        }
        let chunk = self.order[rank];
        let elements = elements.inspect(|element| {
            self.places[usize::from(element.id.author)].push(chunk);
            self.visible[rank] += 1;
        });
        self.chunks[chunk as usize].elements.splice(index..index, elements);
        while self.at(rank).len() > MAX_CHUNK {
            self.split(rank);
        }
    }

    /// Makes a tombstone of an element, or `forgets` it, which is a bug.
    pub(super) fn delete(&mut self, id: Id, forgets: bool) {
        let Some((rank, index)) = self.find(id) else { return };
        let elements = &mut self.chunks[self.order[rank] as usize].elements;
        self.visible[rank] -= u32::from(elements[index].character.take().is_some());
        if forgets {
            elements.remove(index);
        }
    }

    /// The number of an author's elements.
    pub(super) fn count(&self, author: u8) -> u32 {
        self.places[usize::from(author)].len() as u32
    }

    /// The number of characters before an element.
    pub(super) fn position(&self, id: Id) -> Option<usize> {
        let (rank, index) = self.find(id)?;
        let in_chunk = self.at(rank)[..index].iter().filter(|element| element.character.is_some()).count();
        Some(self.visible[..rank].iter().sum::<u32>() as usize + in_chunk)
    }

    /// The ids of the characters from a position on.
    pub(super) fn visible_from(&self, mut position: usize) -> impl Iterator<Item = Id> {
        let mut rank = 0;
        for stride in [STRIDE, 1] {
            while let Some(counts) = self.visible.get(rank..rank + stride)
                && let Some(rest) = position.checked_sub(counts.iter().sum::<u32>() as usize)
            {
                (rank, position) = (rank + stride, rest);
            }
        }
        let elements = (rank..self.order.len()).filter(|&rank| self.visible[rank] > 0).flat_map(|rank| self.at(rank));
        elements.filter(|element| element.character.is_some()).skip(position).map(|element| element.id)
    }

    pub(super) fn characters(&self) -> impl Iterator<Item = char> {
        (0..self.order.len()).flat_map(|rank| self.at(rank)).filter_map(|element| element.character)
    }

    /// Moves the end of a chunk into a new one.
    fn split(&mut self, rank: usize) {
        let elements = &mut self.chunks[self.order[rank] as usize].elements;
        let elements = elements.split_off(elements.len() - MAX_CHUNK / 2);
        let chunk = self.chunks.len() as u32;
        for Element { id, .. } in &elements {
            self.places[usize::from(id.author)][id.number as usize] = chunk;
        }
        let visible = elements.iter().filter(|element| element.character.is_some()).count() as u32;
        self.visible[rank] -= visible;
        self.visible.insert(rank + 1, visible);
        self.order.insert(rank + 1, chunk);
        self.chunks.push(Chunk { elements, rank });
        self.order[rank + 1..].iter().for_each(|&later| self.chunks[later as usize].rank += 1);
    }

    /// Returns the rank of an element's chunk, and its index there.
    fn find(&self, id: Id) -> Option<(usize, usize)> {
        let chunk = &self.chunks[*self.places[usize::from(id.author)].get(id.number as usize)? as usize];
        Some((chunk.rank, chunk.elements.iter().position(|element| element.id == id)?))
    }

    fn at(&self, rank: usize) -> &[Element] {
        &self.chunks[self.order[rank] as usize].elements
    }
}

const MAX_CHUNK: usize = 256;
/// The chunks that the search for a position passes at once.
const STRIDE: usize = 64;
