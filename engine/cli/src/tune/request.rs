//! The request of a search, as `tune.json` stores it.

use std::collections::BTreeMap;
use std::path::PathBuf;

use quorumbench_config::spec::keys::NODES;
use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::spec::{DescriptionFile, Spec};
use quorumbench_config::text::console::CommandError;
use serde::{Deserialize, Serialize};

use super::objective::Goal;
use super::slo::OWN_NAMES;
use super::space::Space;
use super::{Plan, RunKind, Slo, sizes};

/// The form of a request that this program writes. Others pass through `migrate`.
pub(super) const VERSION: u64 = 2;

/// Request of a search: everything that is needed to resume it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Request {
    pub(super) version: u64,
    pub(super) config: PathBuf,
    pub(super) config_text: String,
    pub(super) overrides: Vec<String>,
    /// Without `lowered`, the search has the usual goal of such runs.
    #[serde(rename = "goal")]
    pub(super) runs: RunKind,
    /// A goal that lowers a metric or a key, such as `min-p99`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) lowered: Option<String>,
    pub(super) slo: String,
    pub(super) tolerance: f64,
    pub(super) accept_send_lag: bool,
    /// The metric that is weighed against the goal; absent where the search chooses it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) second: Option<String>,
    /// The descriptions of `--system`, by the names of their systems.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) systems: BTreeMap<String, DescriptionFile>,
}

impl Request {
    pub(super) fn space(&self) -> Result<Space, CommandError> {
        let file = self.config.display().to_string();
        let second = self.second.as_deref().and_then(observed_name);
        let goal =
            self.lowered.as_deref().map_or(Ok(self.runs.usual_goal()), Goal::parse).map_err(CommandError::usage)?;
        let mut space =
            Space::new(&self.config_text, &file, &self.overrides, goal, second).map_err(CommandError::usage)?;
        space.objective.weigh_against(&self.slo()?);
        Ok(space)
    }

    pub(super) fn spec(&self) -> Result<Spec, CommandError> {
        Spec::parse(&self.config_text, &self.config.display().to_string(), &self.overrides).map_err(CommandError::usage)
    }

    /// Returns a request for each cluster size; none if this is a single search.
    pub(super) fn by_size(&self) -> Result<Vec<(u64, Self)>, CommandError> {
        let of_size = |nodes| {
            let mut request = self.clone();
            request.overrides.push(format!("{}={nodes}", NODES.full()));
            (nodes, request)
        };
        Ok(sizes::listed(&self.spec()?, self.lowered.as_deref()).into_iter().map(of_size).collect())
    }

    pub(super) fn prepare(&self) -> Result<(Space, Plan), CommandError> {
        let space = self.space()?;
        let slo = self.slo()?;
        slo.check(&space.spec).map_err(CommandError::usage)?;
        let plan = space.plan(slo, self.tolerance);
        Ok((space, plan))
    }

    pub(super) fn slo(&self) -> Result<Slo, CommandError> {
        let is_absent = self.slo.is_empty() && self.lowered.is_some();
        let slo = if is_absent {
            Slo::without_limits()
        } else {
            Slo::parse(&self.slo, self.runs).map_err(CommandError::usage)?
        };
        Ok(slo.accepting_send_lag(self.accept_send_lag))
    }
}

/// Returns the name under which a step has a metric; `None` for an unknown one.
fn observed_name(name: &str) -> Option<&'static str> {
    let own = OWN_NAMES.into_iter().map(|(own, _)| own).find(|own| *own == name);
    own.or_else(|| Some(Metric::named(name)?.name))
}
