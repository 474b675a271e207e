//! The request of a search, as `tune.json` stores it.

use std::collections::BTreeMap;
use std::path::PathBuf;

use quorumbench_harness::spec::keys::NODES;
use quorumbench_harness::spec::{DescriptionFile, Spec};
use quorumbench_harness::text::console::CommandError;
use serde::{Deserialize, Serialize};

use super::objective::Aim;
use super::space::{Space, SpaceRules};
use super::{Goal, Plan, Slo, sizes};

/// Request of a search: everything that is needed to resume it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a field of a stored file")]
pub(super) struct Request {
    pub(super) config: PathBuf,
    pub(super) config_text: String,
    pub(super) overrides: Vec<String>,
    /// The goal, or the released one for the same kind of run.
    pub(super) goal: Goal,
    /// A goal that is not released, such as `min-p99`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) lowered: Option<String>,
    pub(super) slo: String,
    pub(super) tolerance: f64,
    pub(super) accept_send_lag: bool,
    /// Absent in searches of older versions, which tried any rate, and must do so again when they resume.
    #[serde(default)]
    pub(super) has_lowest_rate: bool,
    /// Absent in searches of older versions, whose default was a window of 32.
    #[serde(default)]
    pub(super) has_auto_window: bool,
    /// Absent in searches of older versions, which lowered the rate for a limit on instructions.
    #[serde(default)]
    pub(super) counts_last: bool,
    /// Absent in searches of older versions, which knew neither the time nor the bandwidth of gossip.
    #[serde(default)]
    pub(super) knows_trade_offs: bool,
    /// Absent in searches of older versions, which knew the bandwidth of gossip only while an update spreads.
    #[serde(default)]
    pub(super) knows_update_rate: bool,
    /// Absent in searches of older versions, which tried candidates that the second limit of a batch made equal.
    #[serde(default)]
    pub(super) knows_batch_limits: bool,
    /// Absent in searches of older versions, which took the first value of a list for the default.
    #[serde(default)]
    pub(super) sorts_lists: bool,
    /// Absent in searches of older versions, which tried only a grid around the config's values, one run after another.
    #[serde(default)]
    pub(super) explores: bool,
    /// The descriptions of `--system`, by the names of their systems.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) systems: BTreeMap<String, DescriptionFile>,
}

impl Request {
    pub(super) fn space(&self) -> Result<Space, CommandError> {
        let file = self.config.display().to_string();
        let rules = SpaceRules {
            has_auto_window: self.has_auto_window,
            knows_trade_offs: self.knows_trade_offs,
            knows_update_rate: self.knows_update_rate,
            knows_batch_limits: self.knows_batch_limits,
            sorts_lists: self.sorts_lists,
            explores: self.explores,
        };
        let aim = self.lowered.as_deref().map_or(Ok(Aim::Goal(self.goal)), Aim::parse).map_err(CommandError::usage)?;
        let mut space =
            Space::new(&self.config_text, &file, &self.overrides, aim, rules).map_err(CommandError::usage)?;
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
            Slo::parse(&self.slo, self.goal).map_err(CommandError::usage)?
        };
        let mut slo = slo.accepting_send_lag(self.accept_send_lag);
        slo.counts_last = self.counts_last;
        Ok(if self.has_lowest_rate { slo } else { slo.at_any_rate() })
    }
}
