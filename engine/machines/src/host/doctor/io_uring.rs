//! Checks whether `io_uring` can be used.

use quorumbench_transports::uring;

use super::{Finding, Touches};
use crate::host::Root;

pub(super) fn findings(root: &Root) -> Vec<Finding> {
    let check = "io_uring.allowed";
    let finding = match root.number::<u8>("/proc/sys/kernel/io_uring_disabled") {
        None => Finding::unknown(check, "the kernel does not report who may use io_uring"),
        Some(0) => Finding::ok(check, "all users may use io_uring"),
        Some(level) => Finding::note(check, format!("kernel.io_uring_disabled is {level}"))
            .costs("the transport uring is unavailable, except to permitted users, and `tcp` is tokio-tcp")
            .todo("sysctl -w kernel.io_uring_disabled=0, or --set transport=tokio-tcp"),
    };
    vec![finding.touching(Touches::IoUring)]
}

/// Tries to set up a ring: a container may forbid what the kernel allows.
pub(super) fn set_up() -> Finding {
    let check = "io_uring.set_up";
    let finding = match uring::probe() {
        Err(error) => Finding::warn(check, format!("no ring can be set up: {error}"))
            .costs("the transport uring is unavailable, and `tcp` is tokio-tcp")
            .todo("allow io_uring in the container's seccomp profile, or --set transport=tokio-tcp"),
        Ok(can) if can.incremental && can.zero_copy => {
            Finding::ok(check, "a ring can be set up, with every feature that the transport uses")
        }
        Ok(can) => Finding::note(
            check,
            format!(
                "a ring can be set up; incremental buffers: {}, zero-copy sends: {}",
                can.incremental, can.zero_copy
            ),
        )
        .costs("without incremental buffers (Linux 6.12) small receives are copied")
        .todo("use a newer kernel"),
    };
    finding.touching(Touches::IoUring)
}
