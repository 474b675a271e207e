//! The rules for the names of added protocols and of their settings. An error continues a sentence that begins with the name.

use crate::spec::keys::is_top_level;
use crate::spec::settings::protocol::ProtocolName;

/// Requires a name that no protocol and no table of configs has.
pub fn check_protocol_name(name: &str) -> Result<(), String> {
    check_name(name)?;
    // Configs may leave these characters out.
    let folded = |name: &str| name.replace(['-', '_'], "");
    if let Some(other) = ProtocolName::so_far().iter().find(|other| folded(other.name()) == folded(name)) {
        return Err(format!("is taken by the protocol {other}: each protocol needs a name of its own"));
    }
    if is_top_level(name) {
        return Err("is taken by a key or table of configs: a protocol's settings are in a table of its name".into());
    }
    Ok(())
}

/// Requires a name that is a key in TOML, and needs no quotes in a shell.
pub fn check_name(name: &str) -> Result<(), String> {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-_".contains(c);
    if name.len() <= MAX_NAME && name.starts_with(|c: char| c.is_ascii_lowercase()) && name.chars().all(is_allowed) {
        return Ok(());
    }
    Err(format!("must begin with a small letter, and have at most {MAX_NAME} small letters, digits, `-` and `_`"))
}

const MAX_NAME: usize = 32;
