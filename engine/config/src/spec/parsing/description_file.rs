//! The file that describes a system, as `--system` names it and as other processes of a run get it.

use std::path::{Path, PathBuf};

use quorumbench_node::settings::quoting::brief;
use serde::{Deserialize, Serialize};
use toml::de::{DeTable, DeValue};

use super::bundled_systems::BundledSystem;
use crate::spec::settings::names::Durability;
use crate::text::files::{MAX_DESCRIPTION, is_absent};
use crate::text::folded;

/// The description of a system, not yet parsed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DescriptionFile {
    /// The absolute path, beside which relative programs are; or the name of a bundled system.
    pub path: PathBuf,
    /// The content, in UTF-8 with line feeds.
    pub text: String,
}

/// The facts of a parsed description that decide which keys and faults its system takes.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a property of its own")]
pub struct DescriptionFacts {
    pub file: &'static DescriptionFile,
    /// True if a member says whether it leads.
    pub has_status: bool,
    /// True if a process beside each client talks to the members.
    pub has_driver: bool,
    /// False if the clients speak the wire protocol of a built-in system.
    pub has_own_wire: bool,
    pub takes_election_timeout: bool,
    pub takes_heartbeat: bool,
    /// `None` if a template passes `storage.durability` on.
    pub durability: Option<Durability>,
}

impl DescriptionFile {
    /// Reads a description, or takes the bundled one with this name.
    pub fn read(path: &Path) -> Result<Self, String> {
        let file = Self::read_file(path);
        match BundledSystem::named(path) {
            // A file with that name may also be the server itself.
            Some(system) if !file.as_ref().is_ok_and(|file| file.name().is_ok()) => {
                Ok(Self { path: system.name.into(), text: system.text.into() })
            }
            None if is_absent(path) => {
                file.map_err(|why| format!("{why}; the bundled systems are {}", BundledSystem::names("and")))
            }
            _ => file,
        }
    }

    /// Returns `None` for a description from a file.
    pub fn bundled(&self) -> Option<&'static BundledSystem> {
        BundledSystem::named(&self.path)
    }

    fn read_file(path: &Path) -> Result<Self, String> {
        let unreadable = |why| format!("{}: cannot read the description: {why}", path.display());
        let text = MAX_DESCRIPTION.read_to_string(path).map_err(unreadable)?;
        let absolute = std::path::absolute(path).map_err(unreadable)?;
        if absolute.to_str().is_none() {
            return Err(format!("{}: its path is not valid UTF-8; move the description", absolute.display()));
        }
        Ok(Self { path: absolute, text })
    }

    /// Returns the name of the system, without checking the rest.
    pub fn name(&self) -> Result<String, String> {
        let table = DeTable::parse(&self.text).ok();
        let name = table.as_ref().and_then(|table| table.get_ref().get("name")?.get_ref().as_str());
        name.map(brief).ok_or_else(|| format!("{}: it is not valid TOML with a `name`", self.path.display()))
    }
}

/// Returns whether `cluster.protocol` in the text of a config has one of these names.
pub fn names_protocol(config: &str, names: &[&str]) -> bool {
    let Ok(table) = DeTable::parse(config) else { return false };
    let value = table.get_ref().get("cluster").and_then(|cluster| cluster.get_ref().get("protocol"));
    let is_named =
        |value: &DeValue<'_>| value.as_str().is_some_and(|text| names.iter().any(|name| folded(name) == folded(text)));
    match value.map(toml::Spanned::get_ref) {
        Some(DeValue::Array(items)) => items.iter().any(|item| is_named(item.get_ref())),
        value => value.is_some_and(is_named),
    }
}
