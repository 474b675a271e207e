//! The keys that systems share.

use quorumbench_config::spec::{OwnSetting, SettingForm};

/// The keys that each system has.
pub(crate) const SYSTEM_SETTINGS: [OwnSetting; 6] = [
    OwnSetting::new("program", SettingForm::Paths, "auto", "the executable of the members; auto for the installed one"),
    OwnSetting::new("args", SettingForm::WordLists, "auto", "further arguments of each member; auto for none"),
    OwnSetting::new(
        UPGRADE_TO,
        SettingForm::Path,
        "auto",
        "the changes with which a rolling restart brings members back, as `KEY=VALUE; KEY=VALUE`, which --to sets; auto for none",
    ),
    OwnSetting::new(
        "endpoints",
        SettingForm::Words,
        "auto",
        "HOST:PORT of each member of a running cluster; the last may end with a path that all keys stay below; auto \
         to start members for each point",
    ),
    OwnSetting::new(
        "max_bytes",
        SettingForm::Single,
        "0B",
        "the most data that a run adds to a member; 0B for half of a known quota, or else 32MiB in a running cluster",
    ),
    OwnSetting::new(
        "max_open_bytes",
        SettingForm::Single,
        "0B",
        "the most memory that open requests may take in a member; further ones wait in the client; 0B for 128MiB in a \
         running cluster",
    ),
];

pub(crate) const UPGRADE_TO: &str = "upgrade_to";

/// The value of the key `user` without authentication.
pub(crate) const NO_USER: &str = "none";

pub(crate) const PLAINTEXT_PASSWORD: &str = "plaintext_password";

/// The keys for a running cluster with TLS or authentication.
pub(crate) const ACCESS_SETTINGS: [OwnSetting; 5] = [
    OwnSetting::new(
        "ca",
        SettingForm::Path,
        "auto",
        "the CA certificate that verifies the endpoints; auto for this machine's authorities with https, and for no TLS without",
    ),
    OwnSetting::new("cert", SettingForm::Path, "auto", "the client's certificate; auto for none"),
    OwnSetting::new("key", SettingForm::Path, "auto", "the private key of the client's certificate; auto for none"),
    OwnSetting::new(
        "user",
        SettingForm::Words,
        NO_USER,
        "the user to authenticate as, with the password in the variable QUORUMBENCH_PASSWORD",
    ),
    OwnSetting::new(
        PLAINTEXT_PASSWORD,
        SettingForm::Single,
        "false",
        "true to let the password cross the network in plain text, to endpoints without TLS",
    ),
];

/// The keys of a system whose own client is known. A program's system may use their names for its own keys.
pub(crate) const CLIENT_SETTINGS: [OwnSetting; 2] = [
    OwnSetting::new(
        "prefix",
        SettingForm::Path,
        "auto",
        "the prefix that all keys stay below, such as team-a/; auto for /",
    ),
    OwnSetting::new(
        "routing",
        SettingForm::Single,
        "auto",
        "the member of a running cluster that gets a command: leader, round-robin or sessions; auto to route as the \
         system's own client does",
    ),
];

/// Joins lists of keys, which must have `N` in all.
pub(crate) const fn joined<const N: usize>(mut lists: &[&[OwnSetting]]) -> [OwnSetting; N] {
    let mut all = [SYSTEM_SETTINGS[0]; N];
    let mut rest = all.as_mut_slice();
    while let [list, later @ ..] = lists {
        let (filled, unfilled) = rest.split_at_mut(list.len());
        filled.copy_from_slice(list);
        (rest, lists) = (unfilled, later);
    }
    assert!(rest.is_empty());
    all
}
