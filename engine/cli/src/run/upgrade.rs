//! Option `--to`: the build with which a rolling restart brings the members of a system back.

use std::collections::BTreeSet;
use std::path::Path;

use clap::Args;
use quorumbench_config::spec::{DescriptionFile, Spec};
use quorumbench_config::text::console::CommandError;
use quorumbench_systems::upgrade::{self, DESCRIPTION};

/// Option `--to`.
#[derive(Debug, Args)]
pub(crate) struct UpgradeArgs {
    /// Makes a rolling restart an upgrade: to this description of the new build, to this program, or to a changed setting as
    /// KEY=VALUE. May be given several times
    #[arg(long, value_name = "CHANGE", conflicts_with = "base")]
    to: Vec<String>,
}

impl UpgradeArgs {
    /// Loads the description, if a change names one.
    pub(super) fn register(&self) -> Result<(), CommandError> {
        let mut files = self.to.iter().filter(|change| is_description(change));
        files.try_for_each(|path| upgrade::load(&DescriptionFile::read(Path::new(path))?)).map_err(CommandError::usage)
    }

    /// Returns the override that gives the changes to the system of a config; `None` without any.
    pub(super) fn override_of(&self, spec: &Spec) -> Result<Option<String>, String> {
        if self.to.is_empty() {
            return Ok(None);
        }
        let protocols = spec.points().into_iter().map(|point| point.cluster.protocol);
        let [system] = Vec::from_iter(protocols.filter(|it| it.is_system()).collect::<BTreeSet<_>>())[..] else {
            return Err("--to needs one system: add --system FILE, or --set protocol=etcd or zookeeper".into());
        };
        // The other changes apply to the new description.
        let (files, others): (Vec<_>, Vec<_>) = self.to.iter().partition(|change| is_description(change));
        let others =
            others.into_iter().map(|change| if is_path(change) { format!("program={change}") } else { change.clone() });
        let changes: Vec<String> =
            files.into_iter().map(|path| format!("{DESCRIPTION}={path}")).chain(others).collect();
        Ok(Some(format!("{system}.upgrade_to={}", serde_json::json!(changes.join("; ")))))
    }
}

/// Returns whether a change names a file. The key of any other has no slash.
fn is_path(change: &str) -> bool {
    change.split_once('=').is_none_or(|(key, _)| key.contains('/'))
}

fn is_description(change: &str) -> bool {
    is_path(change) && Path::new(change).extension().is_some_and(|extension| extension.eq_ignore_ascii_case("toml"))
}
