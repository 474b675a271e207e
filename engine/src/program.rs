//! A program with all of quorumbench's subcommands, and protocols of its own.

use std::process::ExitCode;

use quorumbench_cli::cli::Cli;
use quorumbench_cli::install_families;
use quorumbench_config::spec::{
    OwnSetting, ProtocolInfo, ProtocolName, SettingForm, check_name, check_protocol_name, kind_of,
};
use quorumbench_config::text::console::{exit, fail};
use quorumbench_config::text::program;
use quorumbench_harness::cluster::Builder;
use quorumbench_protocols::Protocol;
use quorumbench_simulator::{CheckedProtocol, Simulator, checkers};
use quorumbench_systems::{System, SystemInfo};

/// A program with all of quorumbench's subcommands, which know its protocols besides the built-in ones.
///
/// ```no_run
/// # use quorumbench_protocols::raft::Raft as MyRaft;
/// #[global_allocator]
/// static ALLOCATOR: quorumbench::Allocator = quorumbench::Allocator;
///
/// fn main() -> std::process::ExitCode {
///     quorumbench::Program::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION"))
///         .protocol::<MyRaft>("my-raft", "consensus: mine")
///         .setting("fan-out", "4", "followers that get each batch at once")
///         .run()
/// }
/// ```
///
/// Processes and hosts run the same executable, so `main` must add the same protocols whenever it starts.
#[derive(Debug)]
#[non_exhaustive]
#[must_use]
pub struct Program {
    name: &'static str,
    version: &'static str,
    infos: Vec<ProtocolInfo>,
    builders: Vec<(&'static str, Builder)>,
    simulators: Vec<(&'static str, Simulator)>,
    /// The first mistake in the calls so far.
    mistake: Option<String>,
}

impl Program {
    /// Creates a program. Its help, its results and its lines to paste have this name and version.
    pub fn new(name: &'static str, version: &'static str) -> Self {
        Self { name, version, infos: Vec::new(), builders: Vec::new(), simulators: Vec::new(), mistake: None }
    }

    /// Adds a protocol under a name for `cluster.protocol`, with one line on its purpose for `list`. The simulator judges it by
    /// what it delivers.
    ///
    /// The name must begin with a lowercase letter, and have at most 32 lowercase letters, digits, `-` and `_`. It must
    /// differ from the names of config tables, and from those of other protocols by more than `-` and `_`.
    pub fn protocol<P: Protocol + Send + 'static>(mut self, name: &'static str, purpose: &'static str) -> Self {
        self.simulators.push((name, Simulator::opaque::<P>()));
        self.builders.push((name, Builder::of::<P>()));
        self.with(&ProtocolInfo::of::<P>(name, purpose).guest())
    }

    /// Adds a protocol as [`protocol`](Self::protocol) does. The simulator checks the properties of its paper too.
    pub fn checked_protocol<P: CheckedProtocol>(mut self, name: &'static str, purpose: &'static str) -> Self {
        self.simulators.push((name, Simulator::of::<P>()));
        self.builders.push((name, Builder::of::<P>()));
        self.with(&ProtocolInfo::of::<P>(name, purpose).guest())
    }

    /// Adds a system under a name for `cluster.protocol`: a key-value service whose members are processes of their own. Its table
    /// has the keys `program`, `args` and `endpoints`.
    pub fn system(self, name: &'static str, purpose: &'static str, adapter: impl System) -> Self {
        let system: &SystemInfo = Box::leak(Box::new(SystemInfo::new(Box::leak(Box::new(adapter)))));
        self.with(&system.protocol(name, purpose))
    }

    /// Declares a key of the protocol or system that was added last, in a table with its name. A list makes it an axis.
    /// [`Protocol::configure`] receives the value, and a system finds it in its settings.
    ///
    /// The form of the default decides the type: `true`, `4`, `0.5`, `10ms`, `64KiB`, or a word.
    ///
    /// `--set tiny.ahead=8` always works, and `--set ahead=8` unless another key that affects the run has that name. If
    /// a built-in key or metric has the name, results prefix it with the protocol's: `window` becomes `tiny_window`.
    pub fn setting(mut self, name: &'static str, default: &'static str, doc: &'static str) -> Self {
        let added = self.add_setting(OwnSetting::new(name, SettingForm::Axis, default, doc));
        self.mistake = self.mistake.or(added.err().map(|why| format!("the setting {name:?} {why}")));
        self
    }

    /// Reads the command line, runs its subcommand, and returns the exit code. That is 2, with a message, if a name is taken or
    /// invalid.
    pub fn run(self) -> ExitCode {
        program::set(self.name, self.version);
        install_families(self.builders);
        if let Some(mistake) = self.mistake.or_else(|| self.infos.leak().iter().try_for_each(add).err()) {
            return fail(exit::USAGE, &mistake);
        }
        for (name, simulator) in self.simulators {
            checkers::add(name, simulator);
        }
        Cli::read().execute()
    }

    fn with(mut self, info: &ProtocolInfo) -> Self {
        self.infos.push(*info);
        self
    }

    fn add_setting(&mut self, setting: OwnSetting) -> Result<(), String> {
        let info = self.infos.last_mut().ok_or("belongs to no protocol: call `protocol` before `setting`")?;
        check_name(setting.name)?;
        if info.settings.iter().any(|each| each.name == setting.name) {
            return Err(format!("is taken: {} has declared it already", info.name));
        }
        if kind_of(setting.default).is_none() {
            return Err(format!(
                "has the default {:?}: it must have the form of true, 4, 0.5, 10ms, 64KiB or one word",
                setting.default
            ));
        }
        info.settings = [info.settings, &[setting]].concat().leak();
        Ok(())
    }
}

/// Adds a protocol to those that configs can name.
fn add(info: &'static ProtocolInfo) -> Result<(), String> {
    check_protocol_name(info.name).map_err(|why| format!("the protocol's name {:?} {why}", info.name))?;
    assert!(ProtocolName::add(info), "no config has been read yet");
    Ok(())
}

#[cfg(test)]
#[expect(clippy::disallowed_types, reason = "a program adds some protocol")]
mod tests {
    use quorumbench_protocols::raft::Raft;

    use super::*;

    fn with(name: &'static str) -> Program {
        Program::new("mine", "1").protocol::<Raft>(name, "")
    }

    #[test]
    fn a_mistake_in_a_name_names_its_rule() {
        install_families(Vec::new());
        let added = |name| add(&with(name).infos.leak()[0]);
        assert_eq!(added("a"), Ok(()));
        for (name, rule) in [
            ("raft", "is taken by the protocol raft"),
            ("multi-paxos", "is taken by the protocol multipaxos"),
            ("etcd", "is taken by the protocol etcd"),
            ("a", "is taken by the protocol a"),
            ("load", "is taken by a key or table"),
            ("replication", "is taken by a key or table"),
            ("My Raft", "must begin with a small letter"),
        ] {
            assert!(added(name).is_err_and(|mistake| mistake.contains(rule)), "{name}");
        }
    }

    #[test]
    fn a_mistake_in_a_setting_names_its_rule() {
        for (program, rule) in [
            (with("a").setting("x", "1", "").setting("x", "2", ""), "has declared it already"),
            (with("a").setting("x", "4 apples", ""), "must have the form of"),
            (Program::new("mine", "1").setting("x", "1", ""), "call `protocol` before `setting`"),
        ] {
            assert!(program.mistake.as_ref().is_some_and(|mistake| mistake.contains(rule)), "{:?}", program.mistake);
        }
        assert_eq!(with("my-raft").setting("fan-out", "4", "").mistake, None);
    }
}
