//! Keys and values as plain text, which needs no escaping in a line, a URL, a form or JSON.

use bytes::{Bytes, BytesMut};

use crate::adapter::values::{VERSION_BYTES, fill_with_letters, value_with};

/// The smallest value that has all digits of its version, and so can be told from every other.
pub(crate) const MIN_UNIQUE_VALUE_BYTES: usize = 2 * VERSION_BYTES;

/// Appends the key of a path such as `/quorumbench/RUN/17`, which is `quorumbench-RUN-17`.
pub(crate) fn put_key(output: &mut BytesMut, path: &str) {
    let start = output.len();
    output.extend_from_slice(without_root(path).as_bytes());
    // Without a branch, the compiler handles many bytes at once.
    for byte in &mut output[start..] {
        *byte = if *byte == b'/' { b'-' } else { *byte };
    }
}

/// Returns the number of bytes that [`put_key`] appends.
pub(super) fn key_bytes(path: &str) -> usize {
    without_root(path).len()
}

/// Returns the key of a path, as [`put_key`] writes it.
pub(crate) fn key_text(path: &str) -> String {
    without_root(path).replace('/', "-")
}

fn without_root(path: &str) -> &str {
    path.strip_prefix('/').unwrap_or(path)
}

/// Appends a value of the same length. The load's values have a binary version, and then only letters; the version's
/// hexadecimal digits take the place of itself and as many letters.
pub(crate) fn put_value(output: &mut BytesMut, value: &[u8]) {
    let mut digits = [[0; 2]; VERSION_BYTES];
    for (pair, byte) in digits.iter_mut().zip(value) {
        *pair = [HEX_DIGITS[usize::from(byte >> 4)], HEX_DIGITS[usize::from(byte & 0xf)]];
    }
    let length = value.len().min(MIN_UNIQUE_VALUE_BYTES);
    let end = output.len() + length;
    output.extend_from_slice(digits.as_flattened());
    output.truncate(end);
    if value.len() > length {
        output.extend_from_slice(&value[length..]);
    }
}

/// Returns the value that was written as this text; `None` for an empty text. Any other text stays as it is, and so matches no
/// write.
pub(super) fn value_of(text: &[u8]) -> Option<Bytes> {
    if text.is_empty() {
        return None;
    }
    let mut value = text.to_vec();
    if let Some(digits) = text.first_chunk::<MIN_UNIQUE_VALUE_BYTES>()
        && digits.iter().all(|digit| HEX_DIGITS.contains(digit))
    {
        let number = |digit: u8| if digit.is_ascii_digit() { digit - b'0' } else { digit - b'a' + 10 };
        for (byte, pair) in value.iter_mut().zip(digits.chunks(2)) {
            *byte = number(pair[0]) << 4 | number(pair[1]);
        }
        fill_with_letters(&mut value[..MIN_UNIQUE_VALUE_BYTES]);
    }
    Some(value.into())
}

/// Returns a value of the load's form with this version.
pub(crate) fn sample_value(version: u64) -> Vec<u8> {
    value_with(version, MIN_UNIQUE_VALUE_BYTES)
}

const HEX_DIGITS: &[u8; 16] = b"0123456789abcdef";

#[cfg(test)]
mod tests {
    use quorumbench_config::spec::Spec;
    use quorumbench_node::load::preload::Preload;

    use super::*;

    #[test]
    fn a_value_of_the_load_keeps_its_length_has_only_letters_and_digits_and_reads_back() {
        for bytes in [1, 7, 8, 15, 16, 17, 1000] {
            let config = format!(
                "name = 'x'\ncluster.machine = 'kv'\nload = {{ payload = '{bytes}B', reads = 0.5, keys = 'uniform:300' }}"
            );
            let point = &Spec::parse(&config, "x.toml", &[]).expect("a config").points()[0];
            let preload: Preload = point.preload().expect("reads need keys");
            for key in 0..300 {
                let (mut value, mut text) = (BytesMut::new(), BytesMut::new());
                preload.command(key).write_value(&mut value);
                fill_with_letters(&mut value);
                put_value(&mut text, &value);
                assert!(text.len() == bytes && text.iter().all(u8::is_ascii_alphanumeric), "{text:?}");
                assert!(bytes < MIN_UNIQUE_VALUE_BYTES || value_of(&text) == Some(value.freeze()), "{text:?}");
            }
        }
    }

    #[test]
    fn a_key_has_no_slash() {
        let mut key = BytesMut::from("/v1/");
        put_key(&mut key, "/quorumbench/00c0ffee/17");
        assert_eq!(key, "/v1/quorumbench-00c0ffee-17");
    }
}
