//! Histograms as text that `HdrHistogram`'s own tools read.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hdrhistogram::Histogram;
use hdrhistogram::serialization::{Deserializer, Serializer, V2DeflateSerializer};

/// Encodes a histogram as base64 of its V2-deflate form.
pub fn encode_histogram(histogram: &Histogram<u64>) -> String {
    let mut bytes = Vec::new();
    V2DeflateSerializer::new().serialize(histogram, &mut bytes).expect("a Vec takes everything");
    STANDARD.encode(bytes)
}

/// Decodes the text that [`encode_histogram`] wrote; `None` if `text` is anything else.
pub fn decode_histogram(text: &str) -> Option<Histogram<u64>> {
    let bytes = STANDARD.decode(text).ok()?;
    Deserializer::new().deserialize(&mut &bytes[..]).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn histograms_survive_their_text() {
        let mut histogram = quorumbench_node::measure::histogram();
        (1..1000).for_each(|value| histogram.record(value * value).expect("in range"));
        assert_eq!(decode_histogram(&encode_histogram(&histogram)), Some(histogram));
        assert_eq!(decode_histogram("not base64!"), None);
        assert_eq!(decode_histogram("AAAA"), None);
    }
}
