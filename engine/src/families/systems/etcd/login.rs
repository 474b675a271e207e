//! The user and the password of a run.

use std::env;

use quorumbench_protocols::Settings;

use super::messages::AuthenticateRequest;

/// Returns the user that the settings of a point name.
pub(in crate::families::systems) fn user(settings: &Settings) -> Option<&str> {
    settings.text("user").ok().filter(|&user| user != NOBODY)
}

/// Returns the user with the password from the environment; `None` without a user.
pub(in crate::families::systems) fn login(settings: &Settings) -> Result<Option<AuthenticateRequest>, String> {
    let Some(name) = user(settings) else { return Ok(None) };
    let password =
        env::var(PASSWORD).map_err(|_| format!("`etcd.user` needs a password: put it into the variable {PASSWORD}"))?;
    Ok(Some(AuthenticateRequest { name: name.into(), password }))
}

pub(super) const NOBODY: &str = "none";
pub(super) const PASSWORD: &str = "QUORUMBENCH_PASSWORD";
