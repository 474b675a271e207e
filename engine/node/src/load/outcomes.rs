//! Reads the results of a batch of key-value commands in place.

use quorumbench_protocols::Payload;

use super::batch::Reader;
use super::kv::{RESULT_OVERHEAD, Status};

/// The result of a command, without the rest of its value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Outcome {
    pub status: Status,
    /// The first eight bytes of the value, if it has so many.
    pub version: Option<u64>,
}

/// Lists the outcomes in the body of an answer.
pub fn outcomes(results: &Payload) -> impl Iterator<Item = Outcome> {
    let mut reader = Reader::new(results);
    std::iter::from_fn(move || {
        let [status, len @ ..] = take::<RESULT_OVERHEAD>(&mut reader)?;
        let len = u32::from_le_bytes(len) as usize;
        let version = if len >= size_of::<u64>() { Some(u64::from_le_bytes(take(&mut reader)?)) } else { None };
        reader.read(len - version.map_or(0, |_| size_of::<u64>()), |_, _| ());
        let status = [Status::Found, Status::Absent, Status::Refused, Status::Conflict].get(usize::from(status))?;
        Some(Outcome { status: *status, version })
    })
}

fn take<const N: usize>(reader: &mut Reader<'_>) -> Option<[u8; N]> {
    let mut taken = [0; N];
    reader.read(N, |from, bytes| taken[from..from + bytes.len()].copy_from_slice(bytes)).then_some(taken)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn outcomes_are_the_same_however_the_answer_is_split() {
        let bytes = Bytes::from_static(b"\0\x02\0\0\0ab\x01\0\0\0\0\x03\x09\0\0\0\x07\0\0\0\0\0\0\0x\0\0\0\0\0");
        for cut in 0..bytes.len() {
            let pieces = Payload::Pieces([bytes.slice(..cut), bytes.slice(cut..)].into());
            let all: Vec<_> = outcomes(&pieces).map(|outcome| (outcome.status, outcome.version)).collect();
            assert_eq!(
                all,
                [(Status::Found, None), (Status::Absent, None), (Status::Conflict, Some(7)), (Status::Found, None)]
            );
            assert!(outcomes(&bytes.slice(..cut).into()).count() < 4);
        }
    }
}
