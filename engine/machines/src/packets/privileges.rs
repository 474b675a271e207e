//! Gets the privileges for emulated packets without root, in a user namespace.

use std::fs::OpenOptions;
use std::io;
use std::sync::OnceLock;

use quorumbench_config::spec::{Emulation, Mover, Placement, Point};
use quorumbench_transports::tun::{self, Namespace};

use crate::host::Root;

/// The reason why this process could not enter a user namespace, once it has tried.
static REFUSAL: OnceLock<String> = OnceLock::new();

/// Moves this process into a user namespace if some of these points need privileges that it lacks. It can then reach no other
/// machine, so it stays where it is if a point does. Call it before any thread starts. A failure shows when a point begins.
pub fn gain_privileges(points: &[Point]) {
    if !points.iter().any(|point| point.network.emulation == Emulation::Packets) || Namespace::may_visit() {
        return;
    }
    let stays_here = |point: &Point| {
        point.cluster.placement != Placement::Hosts && !point.is_attached() && point.cluster.bind.is_loopback()
    };
    if !points.iter().all(stays_here) {
        let _ = REFUSAL.set("other points of this run need the machine's network; run these alone".into());
    } else if let Err(error) = tun::enter_user_namespace() {
        let _ = REFUSAL.set(format!("this machine allows no user namespace ({error}); {}", way_to_allow()));
    }
}

/// Adds the cause to an error for lack of privileges, as far as it is known.
pub(super) fn explained(mover: Mover, error: io::Error) -> io::Error {
    let is_device_closed = || {
        let device = OpenOptions::new().read(true).write(true).open("/dev/net/tun");
        mover == Mover::Tun && device.is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied)
    };
    if error.kind() != io::ErrorKind::PermissionDenied {
        error
    } else if let Some(refusal) = REFUSAL.get() {
        io::Error::new(error.kind(), format!("{error}, and {refusal}"))
    } else if is_device_closed() {
        // No capability helps here.
        io::Error::other("this user may not open /dev/net/tun; `sudo chmod 0666 /dev/net/tun` gives it its usual mode")
    } else {
        error
    }
}

/// Names the setting that forbids user namespaces, and the command that changes it.
fn way_to_allow() -> String {
    const SYSCTLS: [(&str, &str, &str); 3] = [
        ("kernel.apparmor_restrict_unprivileged_userns", "1", "0"),
        ("kernel.unprivileged_userns_clone", "0", "1"),
        ("user.max_user_namespaces", "0", "1000"),
    ];
    let has = |name: &str, value: &str| {
        Root::default().word(&format!("/proc/sys/{}", name.replace('.', "/"))).as_deref() == Some(value)
    };
    match SYSCTLS.into_iter().find(|(name, forbidding, _)| has(name, forbidding)) {
        Some((name, _, allowing)) => format!("`sudo sysctl {name}={allowing}` allows them"),
        None => "a container needs `--cap-add SYS_ADMIN --cap-add NET_ADMIN --device /dev/net/tun`".into(),
    }
}
