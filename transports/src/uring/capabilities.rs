//! Checks whether this machine has what the transport needs, and says why not.

use std::fmt;
use std::io;

use rustix::io::Errno;
use rustix::system::uname;

/// Abilities of the kernel beyond those of every supported one (Linux 6.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capabilities {
    /// A receive takes only what it fills of a buffer (Linux 6.12). Without it, it takes the whole
    /// buffer, and small receives are copied rather than pin one.
    pub incremental: bool,
    /// Sends without a copy into the kernel.
    pub zero_copy: bool,
}

/// Why there is no ring: the inner error of the [`io::Error`] that says so.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unavailable {
    /// The kernel has no `io_uring` at all.
    Absent,
    /// Forbidden: by the sysctl if that is not 0, otherwise by a seccomp filter, whatever error that answers with.
    Forbidden {
        /// The value of `/proc/sys/kernel/io_uring_disabled`, if the file exists.
        disabled: Option<u8>,
    },
    /// There is no memory for a ring: none that may be locked, or none at all.
    NoMemory,
    /// The kernel is too old.
    Old,
    /// Something else.
    Other(Errno),
}

impl Unavailable {
    /// Explains an `error` from setting up a ring.
    pub(super) fn explain(error: &io::Error) -> io::Error {
        let reason = match Errno::from_io_error(error) {
            Some(Errno::NOSYS) if !may_be_filtered() => Self::Absent,
            Some(Errno::NOSYS | Errno::PERM | Errno::ACCESS) => Self::Forbidden { disabled: disabled() },
            Some(Errno::NOMEM) => Self::NoMemory,
            Some(Errno::INVAL) => Self::Old,
            Some(errno) => Self::Other(errno),
            None => return io::Error::new(error.kind(), error.to_string()),
        };
        io::Error::new(error.kind(), reason)
    }
}

fn disabled() -> Option<u8> {
    std::fs::read_to_string("/proc/sys/kernel/io_uring_disabled").ok()?.trim().parse().ok()
}

/// Returns whether a seccomp filter may explain a missing system call: the kernel is new enough for `io_uring`, and a
/// filter is in force or its state is unknown.
fn may_be_filtered() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    has_io_uring(&uname().release().to_string_lossy()) && !status.lines().any(|line| line == "Seccomp:\t0")
}

/// Returns whether kernels of this release have `io_uring` (Linux 5.1), unless they are built without.
fn has_io_uring(release: &str) -> bool {
    let mut numbers = release.split(|c: char| !c.is_ascii_digit()).map_while(|number| number.parse::<u32>().ok());
    (numbers.next(), numbers.next()) >= (Some(5), Some(1))
}

impl fmt::Display for Unavailable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("io_uring cannot be used: ")?;
        match self {
            Self::Absent => f.write_str("this kernel has none")?,
            Self::Forbidden { disabled: Some(value @ 1..) } => {
                write!(f, "/proc/sys/kernel/io_uring_disabled is {value}")?;
            }
            Self::Forbidden { .. } => f.write_str(
                "a seccomp filter forbids it, as containers do by default; start the container with \
                 `--security-opt seccomp=unconfined`, or with a profile that allows io_uring_setup, io_uring_enter and \
                 io_uring_register",
            )?,
            Self::NoMemory => {
                f.write_str("no memory for a ring; the limit of locked memory may be too low (raise `ulimit -l`)")?;
            }
            Self::Old => f.write_str("this kernel is older than Linux 6.1")?,
            // Other transports need descriptors, too.
            Self::Other(errno) if *errno == Errno::MFILE => {
                return write!(f, "{errno}; raise the limit of open files with `ulimit -n`");
            }
            Self::Other(errno) => errno.fmt(f)?,
        }
        f.write_str("; the transport `tokio-tcp` does without it")
    }
}

impl std::error::Error for Unavailable {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_and_the_way_out_are_named() {
        for (errno, reason) in [(Errno::NOMEM, "ulimit -l"), (Errno::INVAL, "Linux 6.1"), (Errno::IO, "os error 5")] {
            let error = Unavailable::explain(&errno.into()).to_string();
            assert!(error.contains(reason) && error.contains("`tokio-tcp`"), "{error}");
        }
        assert!(Unavailable::explain(&Errno::MFILE.into()).to_string().ends_with("`ulimit -n`"));
        assert!(Unavailable::Absent.to_string().contains("this kernel has none"));
        let forbidden = |disabled| Unavailable::Forbidden { disabled }.to_string();
        assert!(forbidden(Some(2)).contains("io_uring_disabled is 2"));
        assert!(forbidden(Some(0)).contains("seccomp") && forbidden(None).contains("seccomp"));
    }

    #[test]
    fn io_uring_came_with_linux_5_1() {
        let releases =
            ["3.10.0-1160.el7", "4.19.0", "5.0.21", "5.1.0-rc1", "5.15.0-1-amd64", "6.18.44-fc-v5701", "10.0"];
        assert_eq!(releases.map(has_io_uring), [false, false, false, true, true, true, true]);
        assert!(!has_io_uring("unknown"));
    }
}
