//! Serialization of histograms in `HdrHistogram`'s V2 format, for messages between the processes of a run.

use hdrhistogram::serialization::{Deserializer as FromV2, Serializer as _, V2Serializer};
use hdrhistogram::{Counter, Histogram};
use serde::de::{Deserialize, Deserializer, Error};
use serde::ser::Serializer;

pub fn serialize<C: Counter, S: Serializer>(histogram: &Histogram<C>, to: S) -> Result<S::Ok, S::Error> {
    let mut bytes = Vec::new();
    V2Serializer::new().serialize(histogram, &mut bytes).expect("writing to a Vec cannot fail");
    to.serialize_bytes(&bytes)
}

pub fn deserialize<'de, C: Counter, D: Deserializer<'de>>(from: D) -> Result<Histogram<C>, D::Error> {
    FromV2::new().deserialize(&mut <&[u8]>::deserialize(from)?).map_err(|_| D::Error::custom("not a histogram"))
}

#[cfg(test)]
mod tests {
    use quorumbench_protocols::{Nanos, NodeId};
    use quorumbench_transports::Counters;
    use serde::{Deserialize, Serialize};

    use crate::measure::{Interval, histogram};

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct All {
        at: Nanos,
        node: NodeId,
        counters: Counters,
        interval: Interval,
        #[serde(with = "super")]
        response: hdrhistogram::Histogram<u64>,
    }

    #[test]
    fn serialized_values_round_trip() {
        let mut response = histogram();
        (1..1000).for_each(|value| response.record(value * value).expect("in range"));
        let all = All {
            at: Nanos::NEVER,
            node: NodeId(7),
            counters: Counters { syscalls: 1, malformed: u64::MAX, ..Counters::default() },
            interval: Interval { completed: 999, response: response.clone().into() },
            response,
        };
        let bytes = postcard::to_allocvec(&all).expect("all can be written");
        assert_eq!(postcard::from_bytes::<All>(&bytes), Ok(all));
        assert!((0..bytes.len()).all(|cut| postcard::from_bytes::<All>(&bytes[..cut]).is_err()), "cut short");
    }
}
