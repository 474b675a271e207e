//! Root folder for `/proc` and `/sys`: `/`, or a test's tree.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use quorumbench_config::sorting::SharedSort;

/// Prefix of every path that the checks read.
///
/// File content is not trusted: a missing, unreadable or invalid file yields `None`, and text shown to people must be
/// a short [`word`](Self::word) without control characters.
#[derive(Clone, Debug)]
pub struct Root(PathBuf);

impl Default for Root {
    fn default() -> Self {
        Self("/".into())
    }
}

impl Root {
    /// Largest part of a file that is read: on machines with many cores, files of the kernel have a few hundred kilobytes.
    const MAX_BYTES: u64 = 1 << 20;
    /// Longest accepted word.
    const MAX_CHARS: usize = 120;

    /// Uses `path` as the root.
    pub fn at(path: impl Into<PathBuf>) -> Self {
        Self(path.into())
    }

    /// Returns the real path of the absolute path `path`.
    pub fn path(&self, path: &str) -> PathBuf {
        self.0.join(path.trim_start_matches('/'))
    }

    /// Returns true for the real machine, false for a test's tree.
    pub fn is_real(&self) -> bool {
        self.0 == Path::new("/")
    }

    /// Reads a file, up to a megabyte.
    pub fn bytes(&self, path: &str) -> Option<Vec<u8>> {
        let mut bytes = Vec::new();
        let file = File::open(self.path(path)).ok()?;
        file.take(Self::MAX_BYTES).read_to_end(&mut bytes).ok()?;
        Some(bytes)
    }

    /// Reads a file's text without surrounding white space. Invalid UTF-8 is replaced.
    pub fn text(&self, path: &str) -> Option<String> {
        self.bytes(path).map(|bytes| String::from_utf8_lossy(&bytes).trim().to_owned())
    }

    /// Reads the limit of a TCP buffer in bytes, from the sysctl `tcp_rmem` or `tcp_wmem`.
    pub fn max_tcp_buffer(&self, name: &str) -> Option<usize> {
        // The fields are the minimum, the default and the maximum.
        self.text(&format!("/proc/sys/net/ipv4/{name}"))?.split_whitespace().nth(2)?.parse().ok()
    }

    /// Reads a file that holds a few printable words.
    pub fn word(&self, path: &str) -> Option<String> {
        self.text(path).and_then(|text| word(&text))
    }

    /// Reads a file that holds a number.
    pub fn number<T: FromStr>(&self, path: &str) -> Option<T> {
        self.text(path)?.parse().ok()
    }

    /// Returns the text after the colon on the first line that begins with `key`.
    pub fn field(&self, path: &str, key: &str) -> Option<String> {
        let text = self.text(path)?;
        let line = text.lines().find(|line| line.starts_with(key))?;
        word(line.split_once(':')?.1.trim())
    }

    /// Returns the number of such a field whose unit is KiB.
    pub fn kib(&self, path: &str, key: &str) -> Option<u64> {
        self.field(path, key)?.split_whitespace().next()?.parse().ok()
    }

    /// Returns the sorted names in a folder; none if the folder does not exist.
    pub fn names(&self, path: &str) -> Vec<String> {
        let entries = fs::read_dir(self.path(path)).into_iter().flatten().flatten();
        let mut names: Vec<String> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
        names.shared_sort();
        names
    }

    /// Returns the folders of all cores: `/sys/devices/system/cpu/cpu0` and so on.
    pub fn cores(&self) -> Vec<String> {
        let is_core = |name: &String| {
            name.strip_prefix("cpu")
                .is_some_and(|rest| !rest.is_empty() && rest.bytes().all(|byte| byte.is_ascii_digit()))
        };
        let folder = "/sys/devices/system/cpu";
        self.names(folder).into_iter().filter(is_core).map(|name| format!("{folder}/{name}")).collect()
    }
}

/// Returns `text` if it can be shown as it is: not empty, short and printable.
pub fn word(text: &str) -> Option<String> {
    let fits = !text.is_empty() && text.chars().take(Root::MAX_CHARS + 1).count() <= Root::MAX_CHARS;
    let plain = |c: char| c == ' ' || c.is_ascii_graphic();
    (fits && text.chars().all(plain)).then(|| text.to_owned())
}

/// Returns the selected choice, in brackets, of a setting such as `always [madvise] never`.
pub fn chosen(text: &str) -> Option<String> {
    let (_, rest) = text.split_once('[')?;
    word(rest.split_once(']')?.0)
}
