//! Quotes the values behind a violation. A history has only their hashes, and what it takes to make a written value again.

use bytes::BytesMut;
use quorumbench_config::spec::Point;
use quorumbench_harness::cluster::{RecordedOperation, SystemReport};

use crate::adapter::secret::redacted;
use crate::adapter::values::value_with;
use crate::described::encoding::{MIN_UNIQUE_VALUE_BYTES, put_value, sample_value};
use crate::described::quoting::quote;

/// Says what a read returned, beside the newest write of its key that was acknowledged before it.
pub(crate) fn of(point: &Point, report: &SystemReport, read: &RecordedOperation) -> String {
    let writes = report.first_writes.iter().chain(&report.history).filter(|it| it.is_write && it.key == read.key);
    let is_earlier = |write: &RecordedOperation| write.answered_ns.is_some_and(|ns| ns < read.sent_ns);
    let write = writes.max_by_key(|write| (is_earlier(write), write.sent_ns));
    let [found, written] =
        [Some(read), write].map(|operation| Some(redacted(&text_of(point, report, operation?)?, usize::MAX)));
    let common = found.iter().flatten().zip(written.iter().flatten()).take_while(|(a, b)| a == b).count();
    let start = if common < QUOTED_BYTES { 0 } else { common - QUOTED_BYTES / 2 };
    let [found, written] = [found, written].map(|text| text.map_or("nothing".into(), |text| excerpt(&text, start)));
    format!("a read of key {} returned {found}, where {written} was written", read.key)
}

/// Returns a value as the system has it; `None` for an absent key.
fn text_of(point: &Point, report: &SystemReport, operation: &RecordedOperation) -> Option<Vec<u8>> {
    let hash = operation.value?;
    let foreign = report.foreign_values.iter().find(|(other, _)| *other == hash).map(|(_, value)| value.to_vec());
    let value = foreign.unwrap_or_else(|| value_with(operation.value_head, operation.value_bytes as usize));
    let was_decoded = value.get(..MIN_UNIQUE_VALUE_BYTES) == Some(&sample_value(operation.value_head));
    if !point.has_own_wire() || !was_decoded {
        return Some(value);
    }
    let mut text = BytesMut::new();
    put_value(&mut text, &value);
    Some(text.into())
}

fn excerpt(text: &[u8], start: usize) -> String {
    let end = text.len().min(start + QUOTED_BYTES);
    let dots = |is_cut| if is_cut { "..." } else { "" };
    format!("{}{}{}", dots(start > 0), quote(&text[start..end]), dots(end < text.len()))
}

const QUOTED_BYTES: usize = 32;
