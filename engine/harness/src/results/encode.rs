//! Logs of histograms that `HdrHistogram`'s own tools read.

use std::time::{Duration, SystemTime};

use hdrhistogram::Histogram;
use hdrhistogram::serialization::V2DeflateSerializer;
use hdrhistogram::serialization::interval_log::{IntervalLogWriterBuilder, Tag};

/// Returns the head of a histogram log that begins at `start`. Readers in other languages need the version line and
/// both times.
pub fn log_head(start: SystemTime) -> Vec<u8> {
    let mut text = Vec::new();
    IntervalLogWriterBuilder::new()
        .add_comment("[Histogram log format version 1.3]")
        .with_start_time(start)
        .with_base_time(start)
        .begin_log_with(&mut text, &mut V2DeflateSerializer::new())
        .expect("a Vec takes everything");
    text.extend_from_slice(
        b"\"StartTimestamp\",\"Interval_Length\",\"Interval_Max\",\"Interval_Compressed_Histogram\"\n",
    );
    text
}

/// Returns a histogram log's line for `histogram`, an interval of `length` that began `since_start` into the run.
pub fn log_line(histogram: &Histogram<u64>, since_start: Duration, length: Duration, tag: &str) -> Vec<u8> {
    let tag: String = tag.chars().map(|c| if matches!(c, ',' | ' ' | '\r' | '\n') { '_' } else { c }).collect();
    let mut text = Vec::new();
    IntervalLogWriterBuilder::new()
        .begin_log_with(&mut text, &mut V2DeflateSerializer::new())
        .expect("a Vec takes everything")
        .write_histogram(histogram, since_start, length, Tag::new(&tag))
        .expect("a Vec takes everything");
    text
}
