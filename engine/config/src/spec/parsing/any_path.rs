//! Serialisation of paths in messages between processes, including paths that are not UTF-8.

use std::ffi::OsString;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::PathBuf;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Serialises a path as bytes, or as text in human-readable formats.
#[expect(clippy::ref_option, reason = "serde asks for it")]
pub(in crate::spec) fn serialize<S: Serializer>(path: &Option<PathBuf>, serializer: S) -> Result<S::Ok, S::Error> {
    if serializer.is_human_readable() {
        return path.serialize(serializer);
    }
    path.as_ref().map(|path| path.as_os_str().as_bytes()).serialize(serializer)
}

/// Deserialises the output of [`serialize`].
pub(in crate::spec) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<PathBuf>, D::Error> {
    if deserializer.is_human_readable() {
        return Option::deserialize(deserializer);
    }
    let bytes = Option::<Vec<u8>>::deserialize(deserializer)?;
    Ok(bytes.map(|bytes| OsString::from_vec(bytes).into()))
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use serde::{Deserialize, Serialize};

    #[derive(Serialize, Deserialize)]
    struct Message(#[serde(with = "super")] Option<PathBuf>);

    #[test]
    fn every_path_of_the_system_goes_from_process_to_process() {
        let latin = <std::ffi::OsStr as std::os::unix::ffi::OsStrExt>::from_bytes(b"caf\xe9");
        for path in [None, Some(PathBuf::from("logs")), Some(latin.into())] {
            let bytes = postcard::to_allocvec(&Message(path.clone())).expect("written");
            assert_eq!(postcard::from_bytes::<Message>(&bytes).expect("read").0, path);
        }
        let text = serde_json::to_string(&Message(Some("logs".into()))).expect("written");
        assert_eq!(text, "\"logs\"");
        assert_eq!(serde_json::from_str::<Message>(&text).expect("read").0, Some("logs".into()));
    }
}
