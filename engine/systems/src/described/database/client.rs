//! The facts and keys that the sessions of all databases share.

use std::io::{self, ErrorKind};

use quorumbench_config::spec::{OwnSetting, SettingForm};

use crate::adapter::SystemSettings;
use crate::described::placeholders::setting_text;

/// The facts that a session needs to log in, and to keep within its run.
pub(super) struct Client<'a> {
    pub(super) settings: &'a SystemSettings,
    /// The name of the system's table, for the remedies in messages.
    pub(super) system: &'a str,
    pub(super) user: Option<String>,
    pub(super) password: Option<String>,
    /// True if the session only asks for the status.
    pub(super) is_for_status: bool,
    /// The size from which a reply is garbage.
    pub(super) max_reply_bytes: usize,
}

impl Client<'_> {
    pub(super) fn setting(&self, name: &str) -> String {
        setting_text(&self.settings.own, name).unwrap_or_default()
    }

    /// Returns the name of the table or the collection. In a running cluster, each point has its own.
    pub(super) fn table(&self) -> String {
        if !self.settings.is_attached() {
            return "kv".into();
        }
        self.settings.absent_key.split('/').skip(1).take(2).collect::<Vec<_>>().join("_")
    }

    /// Returns whether the password itself may go over the connection.
    pub(super) fn may_send_password(&self) -> bool {
        self.settings.origin.starts_with("https") || self.settings.allows_plaintext_password()
    }

    /// Returns whether a new connection may reach another member, as it does behind a load balancer.
    pub(super) fn has_one_address(&self) -> bool {
        self.settings.endpoints.len() == 1
    }
}

/// Returns the error for a login that no new connection would cure.
pub(super) fn denied(reason: String) -> io::Error {
    io::Error::new(ErrorKind::PermissionDenied, reason)
}

pub(crate) const POOL: OwnSetting = OwnSetting::new(
    "pool",
    SettingForm::Pool,
    "32",
    "connections to each member, which the clients share; auto opens more while they are the bottleneck; 0 for a new connection for each command",
);
pub(super) const PIPELINE: OwnSetting = OwnSetting::new(
    "pipeline",
    SettingForm::Axis,
    "1",
    "the most commands that are open on one connection; 1 for no pipelining",
);
pub(super) const NOT_LOGGED_IN: &str = "the connection has not logged in yet";
