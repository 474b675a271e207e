//! Consensus libraries of other projects, each behind a cargo feature. Every build knows their names and keys.

mod warnings;

use quorumbench_config::bundled::configs;
use quorumbench_config::spec::{OwnSetting, ProtocolInfo, SettingForm};
use quorumbench_protocols::CommitNotice;

use crate::family::Family;

pub static FAMILY: Family = Family {
    protocols: &[&RAFT_RS, &OMNIPAXOS, &OPENRAFT],
    builders: &[
        #[cfg(feature = "raft-rs")]
        ("raft-rs", crate::cluster::Builder::of::<quorumbench_libraries::RaftRs>()),
        #[cfg(feature = "omnipaxos")]
        ("omnipaxos", crate::cluster::Builder::of::<quorumbench_libraries::OmniPaxos>()),
        #[cfg(feature = "openraft")]
        ("openraft", crate::cluster::Builder::of::<quorumbench_libraries::OpenRaft>()),
    ],
    note: warnings::late_replies,
    warning_kinds: warnings::WARNING_KINDS,
    configs: &[("Raft libraries", configs!("libraries"))],
    ..Family::EMPTY
};

/// Describes a library: by its adapter, or as missing if its feature is off.
macro_rules! library {
    ($name:literal, $adapter:ident, $purpose:literal) => {{
        #[cfg(feature = $name)]
        let info = ProtocolInfo {
            version: Some(quorumbench_libraries::$adapter::VERSION),
            differences: Some(quorumbench_libraries::$adapter::DIFFERENCES),
            ..ProtocolInfo::of::<quorumbench_libraries::$adapter>($name, $purpose)
        };
        // A config may ask anything of a missing library, so that the run says what is missing.
        #[cfg(not(feature = $name))]
        let info = ProtocolInfo {
            features: quorumbench_protocols::Feature::ALL,
            ..ProtocolInfo::new($name, $purpose, quorumbench_config::spec::Role::Led)
        };
        ProtocolInfo { is_guest: true, ..info }
    }};
}

static RAFT_RS: ProtocolInfo = ProtocolInfo {
    settings: &[OwnSetting::new(
        "batch-append",
        SettingForm::Axis,
        "true",
        "true to combine the appends of a turn into one message",
    )],
    ..library!("raft-rs", RaftRs, "library: raft-rs, the Raft of TiKV; needs the feature libraries")
};
static OMNIPAXOS: ProtocolInfo = ProtocolInfo {
    commit_notice: Some(CommitNotice::Immediate),
    ..library!("omnipaxos", OmniPaxos, "library: omnipaxos, Sequence Paxos; needs the feature libraries")
};
static OPENRAFT: ProtocolInfo = ProtocolInfo {
    commit_notice: Some(CommitNotice::Immediate),
    ..library!("openraft", OpenRaft, "library: openraft, the Raft of Databend; needs the feature libraries")
};
