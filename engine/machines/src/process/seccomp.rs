//! A seccomp filter that reports a process's syncs to a listener, and stops each until that lets it continue (`seccomp_unotify(2)`).
//!
//! The filter needs no privileges, and also sees programs that bypass the C library, as those in Go do.
#![expect(unsafe_code, reason = "rustix has no seccomp")]

use std::io;
use std::mem::offset_of;
use std::os::fd::{AsFd, AsRawFd as _, BorrowedFd, FromRawFd as _, OwnedFd};

use libc::{c_long, seccomp_data, sock_filter};

/// The end of a filter at which the calls of all its processes arrive. Once it is closed, they fail.
#[derive(Debug)]
pub(super) struct Listener(pub(super) OwnedFd);

/// A call that waits for [`Listener::resume`].
#[derive(Debug)]
pub(super) struct StoppedCall(u64);

impl Listener {
    /// Installs the filter in this thread, from which its children inherit it. If it `hides_io_uring`, the kernel seems to lack that.
    pub(super) fn install(hides_io_uring: bool) -> io::Result<Self> {
        let instructions = instructions(AUDIT_ARCH.ok_or(io::ErrorKind::Unsupported)?, hides_io_uring);
        match Self::load(&instructions) {
            // Only root may filter a process that can still gain privileges, as through `sudo`.
            Err(error) if error.raw_os_error() == Some(libc::EACCES) => {
                rustix::thread::set_no_new_privs(true)?;
                Self::load(&instructions)
            }
            loaded => loaded,
        }
    }

    /// Takes the next call, once the listener is readable. Returns `None` if a signal has interrupted that call meanwhile.
    pub(super) fn receive(&self) -> Option<StoppedCall> {
        let data = seccomp_data { nr: 0, arch: 0, instruction_pointer: 0, args: [0; 6] };
        let mut notification = libc::seccomp_notif { id: 0, pid: 0, flags: 0, data };
        // SAFETY: this request writes one `seccomp_notif`.
        let result = unsafe { libc::ioctl(self.0.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_RECV, &raw mut notification) };
        (result == 0).then_some(StoppedCall(notification.id))
    }

    /// Lets the kernel carry out a call, unless its process has been killed.
    pub(super) fn resume(&self, call: &StoppedCall) {
        let flags = libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32;
        let mut response = libc::seccomp_notif_resp { id: call.0, val: 0, error: 0, flags };
        // SAFETY: this request reads one `seccomp_notif_resp`.
        unsafe { libc::ioctl(self.0.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_SEND, &raw mut response) };
    }

    fn load(instructions: &[sock_filter]) -> io::Result<Self> {
        let program = libc::sock_fprog { len: instructions.len() as u16, filter: instructions.as_ptr().cast_mut() };
        // Signals must not restart a stopped call, and the kernel must not slow the process down with mitigations for sandboxes.
        let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER
            | libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
            | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
        // SAFETY: the kernel only reads the program, which points at `len` instructions.
        let result =
            unsafe { libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, flags, &raw const program) };
        if result < 0 {
            return Err(io::Error::last_os_error());
        }
        // SAFETY: the call has returned a new descriptor.
        Ok(Self(unsafe { OwnedFd::from_raw_fd(result as i32) }))
    }
}

impl AsFd for Listener {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// Returns the filter in classic BPF, whose jumps count the instructions that they skip.
fn instructions(arch: u32, hides_io_uring: bool) -> Vec<sock_filter> {
    let instruction = |code: u32, k, jt, jf| sock_filter { code: code as u16, jt, jf, k };
    let load = |offset: usize| instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset as u32, 0, 0);
    let jump = |test, value, if_so, if_not| instruction(libc::BPF_JMP | test | libc::BPF_K, value, if_so, if_not);
    let allow = instruction(libc::BPF_RET | libc::BPF_K, libc::SECCOMP_RET_ALLOW, 0, 0);
    let report = instruction(libc::BPF_RET | libc::BPF_K, libc::SECCOMP_RET_USER_NOTIF, 0, 0);
    let mut all = vec![load(offset_of!(seccomp_data, arch)), jump(libc::BPF_JEQ, arch, 1, 0), allow];
    all.push(load(offset_of!(seccomp_data, nr)));
    if hides_io_uring {
        let fail = instruction(libc::BPF_RET | libc::BPF_K, libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32, 0, 0);
        all.extend([jump(libc::BPF_JEQ, libc::SYS_io_uring_setup as u32, 0, 1), fail]);
    }
    for &call in SYNCS {
        all.extend([jump(libc::BPF_JEQ, call as u32, 0, 1), report]);
    }
    for &(call, argument, flags) in SYNCS_BY_FLAG {
        let low_half = offset_of!(seccomp_data, args) + size_of::<u64>() * argument;
        all.extend([jump(libc::BPF_JEQ, call as u32, 0, 4), load(low_half)]);
        all.extend([jump(libc::BPF_JSET, flags as u32, 0, 1), report, allow]);
    }
    all.push(allow);
    all
}

const SYNCS: &[c_long] = &[libc::SYS_fsync, libc::SYS_fdatasync, libc::SYS_syncfs, libc::SYS_sync];
/// Calls that count as a sync if an argument has one of some flags. A store may open its file with `O_DSYNC` for each write, and
/// `O_SYNC` includes that flag.
const SYNCS_BY_FLAG: &[(c_long, usize, i32)] = &[
    (libc::SYS_msync, 2, libc::MS_SYNC),
    (libc::SYS_pwritev2, 5, RWF_DSYNC | RWF_SYNC),
    (libc::SYS_openat, 2, libc::O_DSYNC),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_open, 1, libc::O_DSYNC),
];
const RWF_DSYNC: i32 = 2;
const RWF_SYNC: i32 = 4;
/// The architecture in `linux/audit.h`. All of these are little-endian.
const AUDIT_ARCH: Option<u32> = if cfg!(target_arch = "x86_64") {
    Some(0xc000_003e)
} else if cfg!(all(target_arch = "aarch64", target_endian = "little")) {
    Some(0xc000_00b7)
} else {
    None
};
