//! The built-in families, and the protocols of this program: theirs, and those that a `Program` or `--system` adds.
//!
//! Every layer may import this folder, because released functions such as `Spec::parse` take no registry as an argument.

use std::sync::OnceLock;
use std::time::Duration;

use parking_lot::Mutex;

mod family;
mod info;
pub(crate) mod lists;
mod names;

pub use family::{Checked, Family, Findings};
pub(crate) use family::{LinePart, Requirement, Trials};
pub(crate) use info::{ACCESS_SETTINGS, CLIENT_SETTINGS, NO_USER, PLAINTEXT_PASSWORD, Role, SYSTEM_SETTINGS};
pub use info::{OwnSetting, ProtocolInfo, SettingForm, SystemInfo};
pub(crate) use lists::flattened;
pub use names::{check_name, check_protocol_name};

use crate::bundled::BundledConfig;
use crate::families::systems::described;
use crate::families::{FAMILIES, LISTED};
use crate::figures::{ResultKind, Table};
use crate::spec::{DescriptionFile, Point, ProtocolName};
use lists::gathered;

/// The tables that families add to the results of commands.
pub(crate) const TABLES: &[Table] = gathered!(Table, FAMILIES.tables);
/// The kinds of results that families have of their own.
pub(crate) const RESULT_KINDS: &[&ResultKind] = gathered!(&ResultKind, FAMILIES.results);
pub(crate) const CONFIGS: &[BundledConfig] = gathered!(BundledConfig, LISTED.configs);

/// Returns the built-in families.
pub fn families() -> impl Iterator<Item = &'static Family> {
    FAMILIES.iter().copied()
}

/// Returns the bundled configs by subject.
pub(crate) fn subjects() -> impl Iterator<Item = (&'static str, &'static [BundledConfig])> {
    LISTED.iter().map(|family| (family.subject, family.configs))
}

/// Returns how long a batch may wait for the blocks of a chain without a fault; zero for other protocols.
pub(crate) fn wait_for_blocks(point: &Point) -> Duration {
    let waits = families().filter(|_| point.cluster.protocol.is_chain()).map(|family| (family.settling_time)(point));
    waits.max().unwrap_or_default()
}

/// Returns the wait for an answer that is no outage, because blocks come at random; zero for other protocols.
pub(crate) fn usual_wait_ns(point: &Point) -> u64 {
    if point.cluster.protocol.has_log() { 0 } else { wait_for_blocks(point).as_nanos() as u64 }
}

static INFOS: OnceLock<Vec<&'static ProtocolInfo>> = OnceLock::new();
/// The protocols that a program adds, and the described systems.
static ADDED: Mutex<Vec<&'static ProtocolInfo>> = Mutex::new(Vec::new());

/// Returns the trials of a protocol; `None` if it orders commands.
pub(crate) fn trials_of(protocol: ProtocolName) -> Option<&'static Trials> {
    let has_it = |family: &&Family| family.protocols.iter().any(|info| info.name == protocol.name());
    families().find(has_it).filter(|_| !protocol.orders())?.trials.as_ref()
}

/// Returns all protocols. From the first call on, none can be added.
pub(crate) fn protocols() -> &'static [&'static ProtocolInfo] {
    INFOS.get_or_init(known)
}

/// Returns the protocols of the built-in families.
pub fn built_in() -> impl Iterator<Item = &'static ProtocolInfo> {
    LISTED.iter().flat_map(|family| family.protocols).copied()
}

/// Returns the protocols so far, while more can still be added.
pub fn known() -> Vec<&'static ProtocolInfo> {
    built_in().chain(ADDED.lock().iter().copied()).collect()
}

/// Adds the protocols of a program. Returns `false` if the registry is in use already.
pub fn add(infos: &[&'static ProtocolInfo]) -> bool {
    ADDED.lock().extend(infos);
    infos.is_empty() || INFOS.get().is_none()
}

/// Adds the system that a file describes, and returns its name.
pub(crate) fn add_described(file: &DescriptionFile) -> Result<&'static str, String> {
    let info = described::info_of(file).map_err(|error| error.to_string())?;
    if add(&[info]) { Ok(info.name) } else { Err(format!("a config was read before the description of {}", info.name)) }
}
