//! The user as whom a member runs if the run is root's, for servers that refuse to run as root.

use std::os::unix::fs::lchown;
use std::path::Path;
use std::{fs, io};

use rustix::process::{Gid, Uid, getegid, geteuid};
use rustix::thread::{self, CapabilitiesSecureBits, CapabilitySet, CapabilitySets};
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    pub(super) uid: u32,
    pub(super) gid: u32,
}

impl User {
    pub fn current() -> Self {
        Self { uid: geteuid().as_raw(), gid: getegid().as_raw() }
    }

    /// Finds a user of this machine by name, or takes `UID` or `UID:GID`.
    pub fn named(name: &str) -> Option<Self> {
        Self::find(name, &fs::read_to_string("/etc/passwd").unwrap_or_default())
    }

    pub fn is_root(self) -> bool {
        self.uid == 0
    }

    /// Makes this user the owner of a folder, and of all that it has.
    pub fn give(self, path: &Path) -> io::Result<()> {
        if fs::symlink_metadata(path)?.is_dir() {
            fs::read_dir(path)?.try_for_each(|entry| self.give(&entry?.path()))?;
        }
        lchown(path, Some(self.uid), Some(self.gid))
    }

    /// Switches a process with one thread from root to this user.
    ///
    /// The process may still read what root can, because its folder and its programs are often below `/root`. A container usually
    /// lacks the capability for that, and has only the one that also allows writing.
    pub(super) fn assume(self) -> io::Result<()> {
        let permitted = thread::capabilities(None)?.permitted;
        let wanted = [CapabilitySet::DAC_READ_SEARCH, CapabilitySet::DAC_OVERRIDE];
        let kept = wanted.into_iter().find(|&capability| permitted.contains(capability));
        // Without this bit, the switch would clear the capabilities, and `access(2)` would ignore them.
        let kept =
            kept.filter(|_| thread::set_capabilities_secure_bits(CapabilitiesSecureBits::NO_SETUID_FIXUP).is_ok());
        let (uid, gid) = (Uid::from_raw(self.uid), Gid::from_raw(self.gid));
        thread::set_thread_groups(&[])?;
        thread::set_thread_res_gid(gid, gid, gid)?;
        thread::set_thread_res_uid(uid, uid, uid)?;
        let Some(kept) = kept else { return Ok(()) };
        thread::set_capabilities(None, CapabilitySets { effective: kept, permitted: kept, inheritable: kept })?;
        Ok(thread::configure_capability_in_ambient_set(kept, true)?)
    }

    fn find(name: &str, passwd: &str) -> Option<Self> {
        // An id of -1 would leave the process's own unchanged.
        let id = |text: &str| text.parse().ok().filter(|&id| id != u32::MAX);
        let of_ids = |uid, gid| Some(Self { uid: id(uid)?, gid: id(gid)? });
        let listed = passwd.lines().find_map(|line| match line.split(':').collect::<Vec<_>>()[..] {
            [user, _password, uid, gid, ..] if user == name => of_ids(uid, gid),
            _ => None,
        });
        let (uid, gid) = name.split_once(':').unwrap_or((name, name));
        listed.or_else(|| of_ids(uid, gid))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_is_a_name_or_ids() {
        let passwd = "root:x:0:0::/root:/bin/sh\n# a comment\npostgres:x:101:104::/:/bin/sh\n";
        let find = |name| User::find(name, passwd).map(|user| (user.uid, user.gid));
        assert_eq!(["postgres", "7", "7:8"].map(find), [Some((101, 104)), Some((7, 7)), Some((7, 8))]);
        assert_eq!(["post", "", "7:", "4294967295"].map(find), [None; 4]);
    }
}
