//! Checks whether this machine is fit for measurements: the finding, its cost, and the remedy.
//!
//! The checks change nothing. Files are read below a [`Root`], so that tests can provide trees of good and bad
//! machines. What no file tells (sync times, `io_uring`, the distance between cores) is tried out with the code that
//! runs use.

use std::path::Path;

use crate::host::Root;

mod build;
pub mod cli;
mod cloud;
mod cpu;
mod deltas;
mod disk;
mod finding;
mod idle;
mod io_uring;
mod limits;
mod memory;
mod network;
mod nic;
mod noise;
mod watch;

pub use cli::DOCTOR_SCHEMA;
pub use deltas::{Counts, Deltas};
pub(crate) use disk::OTHER_FOLDER;
pub use finding::{Finding, Severity, Touches};
pub use memory::available_bytes;
pub use watch::{Watch, doubts, findings_of};

/// Runs the checks that only read files, in a few milliseconds. `folder` is the place for logs.
pub fn examine(root: &Root, folder: &Path) -> Vec<Finding> {
    [
        build::findings(crate::host::commit(), cfg!(debug_assertions)),
        cpu::findings(root),
        idle::findings(root),
        memory::findings(root),
        noise::findings(root),
        limits::findings(root),
        network::findings(root),
        nic::findings(root),
        io_uring::findings(root),
        disk::findings(root, folder),
        cloud::findings(root),
    ]
    .concat()
}

/// Runs the checks that measure, in a second or two, and watches the machine meanwhile.
pub fn try_out(root: &Root, folder: &Path) -> Vec<Finding> {
    let before = Counts::read(root);
    let mut findings = vec![io_uring::set_up(), cpu::distance(crate::host::core_round_trip_ns())];
    findings.extend(disk::sync(folder));
    findings.extend(nic::offloads(root));
    findings.extend(Deltas::between(&before, &Counts::read(root)).findings());
    findings
}
