//! Search space of a config: the values of its tuned keys, and their combinations as experiments.

use std::error::Error;
use std::time::Duration;

use quorumbench_analysis::conditions::Conditions;
use quorumbench_analysis::limits::check_needs;
use quorumbench_analysis::lists::grouped;
use quorumbench_config::spec::keys::{BUDGET, DURATION};
use quorumbench_config::spec::keys::{CLIENTS, COMMANDS, RATE, WINDOW};
use quorumbench_config::spec::metrics::{Metric, RESULT_KINDS, ResultKind, Scale, TradeOff, less};
use quorumbench_config::spec::{
    Arrival, FaultName, Key, Kind, Point, Spec, SpecError, Value, duration_text, protocols_with_trials,
};

use super::axes::{MAX_ORDERED, sorted_list, thin, value_before_list, values_around};
use super::caps::BatchLimits;
use super::grid::{fine_grid, is_explorable, neighbours, with_default_grid};
use super::objective::{Goal, Objective};
use super::slo::Slo;
use super::{Plan, RunKind, SearchPhase, Settings, TrialLoad, TuneTrial};
use crate::run::ahead::threads_for;
use crate::run::is_virtual;

/// A config with tuned keys.
#[derive(Clone, Debug)]
pub(super) struct Space {
    text: String,
    file: String,
    overrides: Vec<String>,
    pub(super) spec: Spec,
    pub(super) objective: Objective,
    /// Values to try for each key, in order.
    pub(super) axes: Vec<(&'static Key, Vec<Value>)>,
    /// Number of combinations in the whole grid, before it is thinned out.
    pub(super) combinations: usize,
    /// The keys whose values the search chooses itself, beyond those of `axes` too.
    explored: Vec<&'static Key>,
    /// The config's own value of each key, or else the first that it lists.
    default: Settings,
    /// False if the config has no single value for some key, so that no candidate is what the user runs today.
    has_default: bool,
    pub(super) candidates: Vec<Settings>,
    pub(super) batch_limits: Option<BatchLimits>,
}

/// Most combinations to try. In a larger grid, the longest axes are thinned out.
const MAX_CANDIDATES: usize = 64;
/// The same for simulated trials that trade time for bandwidth.
const MAX_FINE_CANDIDATES: usize = 512;

/// Key that has no effect on batches of one command.
const LINGER: &str = "batch.linger";

/// Keys that the search sets itself.
const DRIVEN: [&str; 3] = ["arrival", "rate", "outstanding"];

impl Space {
    /// Fails with a message for the user if the config is invalid, or cannot be tuned. `second` names the metric to
    /// weigh against the goal, in place of the one that the config implies.
    pub(super) fn new(
        text: &str,
        file: &str,
        overrides: &[String],
        goal: Goal,
        second: Option<&'static str>,
    ) -> Result<Self, Box<dyn Error>> {
        let spec = Spec::parse(text, file, overrides)?;
        let mut tuned = spec.tuned();
        let lowered = if let Goal::Key(key) = goal { Some(key) } else { None };
        let is_lowered = |key: &Key| lowered.is_some_and(|lowered| lowered.coordinate == key.coordinate);
        if !tuned.iter().any(|key| is_lowered(key)) {
            tuned.extend(lowered);
        }
        let trade_off = kind_of(&spec).trade_off.as_ref();
        let traded = if let (Some(trade_off), Goal::Metric(_)) = (trade_off, goal) { trade_off.axes } else { &[] };
        if tuned.is_empty() {
            tuned.extend(Spec::keys().iter().filter(|key| traded.contains(&key.coordinate) && spec.uses(key)));
        }
        check(&spec, &tuned, overrides, goal)?;
        let second = match (second, trade_off) {
            (None, Some(trade_off)) => second_metric(trade_off, &spec, &tuned, goal)?,
            _ => second,
        };
        let objective = Objective { goal, rate: own_rate(&spec, goal)?, second };
        let is_fine = !traded.is_empty() && spec.points().iter().all(Point::is_simulated);
        let mut axes = Vec::new();
        let mut explored = Vec::new();
        let mut default = Settings::default();
        let mut has_default = true;
        for key in tuned {
            let (usual, mut values) = if spec.is_list(key) {
                let usual = value_before_list(key, text, file, overrides);
                let values = sorted_list(spec.values(key), usual.as_ref());
                has_default &= usual.is_some() || values.len() == 1;
                (usual.unwrap_or_else(|| values[0].clone()), values)
            } else {
                let usual = spec.values(key)[0].clone();
                let mut values = values_around(key, &usual, &spec, is_lowered(key))?;
                if lowered.is_none() && is_explorable(key) {
                    values = with_default_grid(key, values);
                    explored.push(key);
                }
                (usual, values)
            };
            if is_fine && traded.contains(&key.coordinate) && !spec.is_list(key) {
                values = fine_grid(&usual).unwrap_or(values);
            }
            default = default.with(key.full(), usual.to_string());
            axes.push((key, values, usual));
        }
        let combinations = axes.iter().map(|(_, values, _)| values.len()).product();
        // Candidates for the lowest value of a key are not all run, and none may be missing.
        if lowered.is_none() {
            thin(&mut axes, if is_fine { MAX_FINE_CANDIDATES } else { MAX_CANDIDATES });
        } else if combinations > MAX_ORDERED {
            return Err(
                format!("{goal} has {combinations} candidates, more than {MAX_ORDERED}: tune fewer keys").into()
            );
        }
        let axes: Vec<_> = axes.into_iter().map(|(key, values, _)| (key, values)).collect();
        let (text, file, overrides) = (text.to_owned(), file.to_owned(), overrides.to_owned());
        let mut space = Self {
            text,
            file,
            overrides,
            spec,
            objective,
            axes,
            combinations,
            explored,
            default,
            has_default,
            candidates: Vec::new(),
            batch_limits: None,
        };
        space.candidates = space.products().into_iter().filter(|settings| space.fits(settings)).collect();
        if space.tunes_linger() && space.candidates.iter().all(|settings| space.has_usual_linger(settings)) {
            let why = "has no effect here, because a batch is full with one command: leave it out of `tune`";
            return Err(format!("{LINGER} {why}").into());
        }
        // Dropping equal candidates keeps the default. A search for a key's lowest value needs the lowest, so it drops none.
        if lowered.is_none() {
            let mut candidates = std::mem::take(&mut space.candidates);
            space.batch_limits = space.settle(&mut candidates);
            space.candidates = candidates;
        }
        if !space.candidates.contains(&space.default) {
            return Err("the config's own settings are not among the candidates".into());
        }
        Ok(space)
    }

    /// Returns whether the search may go beyond the first values of a key.
    pub(super) fn explores(&self, key: &Key) -> bool {
        self.explored.iter().any(|explored| explored.coordinate == key.coordinate)
    }

    /// Returns the candidates that differ from the `best` in one key, and are not among those that were `tried`. If no settings
    /// have met the SLO, these lie beyond both ends of each key.
    pub(super) fn neighbours(&self, best: Option<&Settings>, tried: &[Settings]) -> Vec<Settings> {
        // A limit of a batch that was raised for the best may not suit its neighbours.
        let tuned = |all: &Settings| {
            let values = self.axes.iter().filter_map(|(key, _)| Some((key.full(), all.get(&key.full())?)));
            values.fold(Settings::default(), |settings, (key, value)| settings.with(key, value.to_owned()))
        };
        let centre = tuned(best.unwrap_or(&self.default));
        let mut candidates = tried.to_vec();
        for key in &self.explored {
            let value_in = |settings: &Settings| self.value_in(settings, key);
            let once = grouped(tried, |settings| settings.get(&key.full()));
            let mut known: Vec<Value> = once.iter().filter_map(|(_, alike)| value_in(alike[0])).collect();
            let best = best.and_then(value_in);
            let with = |value: &Value| centre.with(key.full(), value.to_string());
            // A value that the config forbids ends the doublings, and those between it and the best come next.
            loop {
                let (allowed, forbidden): (Vec<Value>, Vec<Value>) =
                    neighbours(key, best.as_ref(), &known).into_iter().partition(|value| self.fits(&with(value)));
                let new: Vec<Settings> = allowed.iter().map(with).filter(|it| !candidates.contains(it)).collect();
                candidates.extend(new);
                if forbidden.is_empty() || best.is_none() {
                    break;
                }
                known.extend(forbidden);
            }
        }
        self.settle(&mut candidates);
        candidates.retain(|settings| !tried.contains(settings));
        candidates
    }

    /// Returns the number of runs that may be simulated at once. Trials use all cores by themselves.
    pub(super) fn threads(&self) -> usize {
        let heaviest: Vec<Point> = self.heaviest_runs().iter().flat_map(Spec::points).collect();
        if heaviest.iter().all(is_virtual) { threads_for(heaviest.iter(), self.spec.run()) } else { 1 }
    }

    fn value_in(&self, settings: &Settings, key: &Key) -> Option<Value> {
        self.with(settings.overrides()).ok()?.values(key).first().cloned()
    }

    /// Returns false for values that exclude each other. Only grids can have them, because lists were checked with the config.
    fn fits(&self, settings: &Settings) -> bool {
        self.with(settings.overrides()).is_ok_and(|spec| !self.lingers_alone(settings, &spec))
    }

    fn settle(&self, candidates: &mut Vec<Settings>) -> Option<BatchLimits> {
        let point_of = |settings: &Settings| Some(self.with(settings.overrides()).ok()?.points().swap_remove(0));
        BatchLimits::settle(candidates, &self.default, &self.spec, &point_of)
    }

    /// Returns whether settings differ from other candidates only in the linger time of batches that one command fills,
    /// which never wait.
    fn lingers_alone(&self, settings: &Settings, spec: &Spec) -> bool {
        !self.has_usual_linger(settings) && spec.points()[0].batch.commands == 1
    }

    fn has_usual_linger(&self, settings: &Settings) -> bool {
        settings.get(LINGER) == self.default.get(LINGER)
    }

    fn tunes_linger(&self) -> bool {
        self.axes.iter().any(|(key, values)| key.full() == LINGER && values.len() > 1)
    }

    pub(super) fn plan(&self, mut slo: Slo, tolerance: f64) -> Plan {
        let runs = self.objective.goal.runs(&self.spec);
        slo.needs_whole_runs = !self.spec.faults().is_empty();
        let run = self.spec.run();
        Plan {
            runs,
            slo,
            tolerance,
            default: if self.has_default { self.default.clone() } else { Settings::default() },
            candidates: self.candidates.clone(),
            full: match runs {
                RunKind::Commands => run.duration.as_secs_f64(),
                RunKind::Trials => self.point().trials().1 as f64,
            },
            repetitions: run.repetitions.max(MIN_REPETITIONS),
            seed: run.seed,
        }
    }

    /// Returns the experiment for a trial: one point, measured once.
    pub(super) fn experiment(&self, trial: &TuneTrial, slo: &Slo) -> Result<Spec, SpecError> {
        let mut sets: Vec<String> = trial.settings.overrides().collect();
        sets.extend([format!("run.seed={}", trial.seed), "run.repetitions=1".into()]);
        sets.extend(self.objective.question(slo));
        match trial.load {
            TrialLoad::Epidemics { trials } => sets.push(format!("{}={trials}", self.point().trials().0.full())),
            TrialLoad::Closed => sets.extend(self.steady_load().into_iter().chain(["load.arrival=closed".into()])),
            TrialLoad::Open { rate } => {
                let arrival = self.point().load.arrival;
                let name = if arrival.is_open() { arrival } else { Arrival::Poisson { rate } }.name();
                sets.extend([format!("load.arrival={name}"), format!("load.rate={rate}")]);
            }
        }
        let run = self.spec.run();
        if self.point().is_auto(&DURATION) && trial.seconds >= run.duration.as_secs_f64() {
            // A search has many runs, and confirms its choice with several of them.
            let is_confirming = trial.phase == SearchPhase::Confirming;
            let precision = self.spec.settling_rule().precision * if is_confirming { 1.0 } else { 4.0 };
            sets.push(format!("run.precision={}", precision.min(0.5)));
            if self.spec.values(&BUDGET) == [Value::Auto] {
                sets.push("run.budget=10s".into());
            }
        } else if trial.seconds > 0.0 {
            let length = |seconds: f64| duration_text(Duration::from_nanos((seconds * 1e9) as u64));
            let seconds = match trial.load {
                TrialLoad::Open { rate } if self.point().is_auto(&DURATION) && self.point().is_virtual() => {
                    trial.seconds.min((SCREENING_COMMANDS / rate).max(MIN_SCREENING_S))
                }
                _ => trial.seconds,
            };
            // The warm-up gets shorter in the same proportion as the run.
            let warmup = run.warmup.as_secs_f64() * seconds / run.duration.as_secs_f64();
            sets.extend([format!("run.duration={}", length(seconds)), format!("run.warmup={}", length(warmup))]);
        }
        self.with(sets.into_iter())
    }

    /// Returns a run of full length for each candidate that takes commands. A search for the highest rate has no bound on its
    /// load, so a closed loop stands for it.
    pub(super) fn heaviest_runs(&self) -> Vec<Spec> {
        if self.objective.goal.runs(&self.spec) == RunKind::Trials {
            return Vec::new();
        }
        let load = self.objective.rate.map_or(TrialLoad::Closed, |rate| TrialLoad::Open { rate });
        let trial = |settings: &Settings| TuneTrial {
            phase: SearchPhase::Confirming,
            settings: settings.clone(),
            load,
            seconds: 0.0,
            seed: 0,
        };
        // A run that is no valid config sends nothing, and the search reports it.
        self.candidates
            .iter()
            .filter_map(|settings| self.experiment(&trial(settings), &Slo::without_limits()).ok())
            .collect()
    }

    /// Returns the overrides that keep faults from changing the load, which a closed loop cannot do.
    fn steady_load(&self) -> Vec<String> {
        let resolved = self.spec.resolved();
        let faults = resolved["faults"].as_array().into_iter().flatten().zip(1..);
        let of_load = faults.filter(|(fault, _)| fault["kind"] == FaultName::Load.name());
        of_load.map(|(_, number)| format!("faults.{number}.factor=1")).collect()
    }

    /// Returns the config with more overrides. Earlier overrides that only apply to the other kind of loop, or to a window that
    /// may grow, are left out.
    fn with(&self, more: impl Iterator<Item = String>) -> Result<Spec, SpecError> {
        let more: Vec<String> = more.collect();
        let closed = more.iter().any(|set| set == "load.arrival=closed");
        let open = !closed && more.iter().any(|set| set.starts_with("load.arrival="));
        let is_fixed = more.iter().any(|set| set.starts_with("run.duration="));
        let idle = |set: &&String| {
            let name = name_of(set);
            closed && ["in_flight_limit", "rate"].contains(&name)
                || open && name == "outstanding"
                || is_fixed && ["budget", "precision"].contains(&name)
        };
        let sets: Vec<String> = self.overrides.iter().filter(|set| !idle(set)).chain(&more).cloned().collect();
        Spec::parse(&self.text, &self.file, &sets)
    }

    /// Returns all combinations; later keys vary fastest.
    fn products(&self) -> Vec<Settings> {
        let mut all = vec![Settings::default()];
        for (key, values) in &self.axes {
            let branch =
                |settings: Settings| values.iter().map(move |value| settings.with(key.full(), value.to_string()));
            all = all.into_iter().flat_map(branch).collect();
        }
        all
    }

    /// Returns the metric that the search optimises, and the delay that it weighs against that.
    pub(super) fn metrics(&self) -> [Metric; 2] {
        let kind = kind_of(&self.spec);
        let second = match self.objective.second_name() {
            "rounds_mean" => kind.delay,
            "traffic" => kind.goal,
            name => name,
        };
        let first = match self.objective.goal {
            Goal::MaxThroughput | Goal::MinTraffic => Metric::known(kind.goal),
            Goal::Metric(metric) => metric,
            Goal::Key(key) => less(key.coordinate, "", Scale::Number, key.doc),
        };
        [first, Metric::known(second)]
    }

    /// Returns the conditions that all candidates share.
    pub(super) fn conditions(&self) -> Conditions {
        Conditions::of_config(&self.spec, &self.axes.iter().map(|(key, _)| *key).collect::<Vec<_>>())
    }

    fn point(&self) -> Point {
        self.spec.points().swap_remove(0)
    }
}

/// Fewest confirming runs. With fewer, chance could pass for a difference, because three contenders are judged at once.
const MIN_REPETITIONS: usize = 5;

/// Returns the cost that a search lowers in place of one that a slower spread would lower too.
pub(super) fn fair_cost(metric: Metric, spec: &Spec) -> Option<Metric> {
    let trade_off =
        kind_of(spec).trade_off.as_ref().filter(|trade_off| trade_off.cost_while_spreading == metric.name)?;
    Some(Metric::known(trade_off.cost))
}

pub(super) fn kind_of(spec: &Spec) -> &'static ResultKind {
    RESULT_KINDS.iter().find(|kind| spec.has(kind.tables[0].needs)).expect("a point has results")
}

/// Returns the metric that a search weighs against its goal, in place of traffic or rounds. Refuses to lower rounds whose length
/// differs between the candidates.
fn second_metric(
    trade_off: &TradeOff,
    spec: &Spec,
    tuned: &[&Key],
    goal: Goal,
) -> Result<Option<&'static str>, String> {
    let lengths_differ = |metric: Metric| {
        let Some(axis) = metric.unit_axis else { return false };
        let having = spec.points().iter().filter(|point| point.axes().contains_key(axis)).count();
        tuned.iter().any(|key| key.coordinate == axis) || (1..spec.points().len()).contains(&having)
    };
    match goal {
        Goal::Metric(metric) if lengths_differ(metric) => {
            Err(format!("the goal {goal} would compare rounds of different lengths: use min-{}", trade_off.time))
        }
        Goal::Metric(metric) if metric.scale == Scale::Time => Ok(Some(trade_off.cost)),
        Goal::Metric(metric) if metric.scale == Scale::Bytes => Ok(Some(trade_off.time)),
        _ => Ok(lengths_differ(Metric::known(kind_of(spec).delay)).then_some(trade_off.time)),
    }
}

/// Returns the last part of the key that an override sets.
fn name_of(set: &str) -> &str {
    let key = set.split('=').next().unwrap_or_default().trim();
    key.rsplit('.').next().unwrap_or(key)
}

fn check(spec: &Spec, tuned: &[&'static Key], overrides: &[String], goal: Goal) -> Result<(), String> {
    if tuned.is_empty() && !matches!(goal, Goal::MaxThroughput) {
        let keys: Vec<String> = example_keys(spec).iter().map(|key| key.full()).collect();
        return Err(format!(
            "the config names no keys to tune: add a line such as `tune = [\"{}\"]` before its first table, or --set \
             tune=[{}]",
            keys.join("\", \""),
            keys.join(",")
        ));
    }
    let points = spec.points();
    let protocol = points[0].cluster.protocol;
    if points[0].is_stream() && (!goal.is_lowered() || goal.runs(spec) == RunKind::Trials) {
        return Err(format!(
            "the goal {goal} does not work with load.stream: `run --set rate=auto --slo SLO` finds the highest rate of each \
             setting, and goals such as min-p99 or min-fanout work at one rate"
        ));
    }
    let (fits, other) = match goal.runs(spec) {
        RunKind::Commands => {
            (points[0].has_load(), "commands, which only consensus protocols and baselines have".into())
        }
        RunKind::Trials => (!protocol.orders(), format!("trials, which only {} have", protocols_with_trials())),
    };
    if !fits {
        return Err(format!("the goal {goal} is about {other}: cluster.protocol is \"{protocol}\""));
    }
    if let Some(key) = tuned.iter().find(|key| DRIVEN.contains(&key.coordinate)) {
        return Err(format!("{key} is set by the search itself: leave it out of `tune`"));
    }
    if let Some(set) = overrides.iter().find(|set| ["rate", "arrival"].contains(&name_of(set)) && set.contains('[')) {
        return Err(format!("--set {set}: the search sets rate and arrival itself, so neither can be a list"));
    }
    if let Some(key) = tuned.iter().find(|key| points.iter().all(|point| point.coordinate(key).is_none())) {
        return Err(format!("{key} has no effect here: leave it out of `tune`"));
    }
    let varied =
        spec.varied().into_iter().find(|&axis| axis != "rate" && tuned.iter().all(|key| key.coordinate != axis));
    if let Some(axis) = varied {
        return Err(format!(
            "`{axis}` has several values and is not in `tune`: give it one, as with --set {axis}=VALUE, or add it to `tune`"
        ));
    }
    Ok(())
}

/// Returns keys that have an effect in a config, to suggest them for `tune`.
fn example_keys(spec: &Spec) -> Vec<&'static Key> {
    if spec.uses(&WINDOW) {
        return vec![&COMMANDS, &WINDOW];
    }
    let point = spec.points().swap_remove(0);
    let is_own = |key: &&Key| key.section == point.cluster.protocol.name() && !point.is_attached();
    let is_tunable =
        |key: &&Key| point.coordinate(key).is_some() && (key.takes_words || matches!(key.kind, Kind::Count { .. }));
    let all = || Spec::keys().iter().copied();
    all().filter(is_own).chain([&CLIENTS]).chain(all()).filter(is_tunable).take(1).collect()
}

/// Returns the rate of the config, if the search keeps it.
fn own_rate(spec: &Spec, goal: Goal) -> Result<Option<f64>, String> {
    if matches!(goal, Goal::MaxThroughput) && spec.points().iter().any(Point::limits_load) {
        return Err(format!(
            "the goal {goal} does not work with `shedding.policy`, whose leader rejects the excess load: use min-p99 \
             or min-shed"
        ));
    }
    if let Goal::Metric(metric) = goal {
        check_needs(metric, spec)?;
    }
    if !goal.is_lowered() || goal.runs(spec) == RunKind::Trials {
        return Ok(None);
    }
    let is_one = !spec.varied().contains(&RATE.coordinate)
        && spec.values(&RATE).iter().all(|rate| matches!(rate, Value::Number(_)));
    let rate = spec.points()[0].load.arrival.rate().filter(|_| is_one);
    rate.map(Some).ok_or_else(|| {
        format!("the goal {goal} needs one rate of an open loop: give it by --set arrival=poisson --set rate=RATE")
    })
}

/// The commands, and the least seconds, after which a short simulation can rank candidates.
const SCREENING_COMMANDS: f64 = 25_000.0;
const MIN_SCREENING_S: f64 = 0.3;

#[cfg(test)]
mod tests {
    use super::*;

    fn space(text: &str, set: &[&str]) -> Result<Space, String> {
        let set: Vec<String> = set.iter().map(ToString::to_string).collect();
        let goal = if text.contains("gossip") { Goal::MinTraffic } else { Goal::MaxThroughput };
        Space::new(&format!("name = 'x'\n{text}"), "x.toml", &set, goal, None).map_err(|error| error.to_string())
    }

    #[test]
    fn lists_are_grids_and_what_is_not_listed_gets_one() {
        let two = space("tune = ['window', 'batch.commands']\n[batch]\ncommands = [16, 64]", &[]).expect("it is");
        assert_eq!((two.candidates.len(), two.combinations), (16, 16));
        assert!(!two.has_default, "a list in the config has no current value, even if it includes the default");
        let single = space("tune = ['commands', 'window']\nbatch = { commands = [5], window = [8, 32] }", &[]);
        assert_eq!(single.expect("it is").candidates.len(), 2, "a list of one value is a list");
        let three = space("tune = ['batch.commands', 'batch.window', 'batch.linger']", &["batch.commands=128"]);
        let three = three.expect("it is");
        assert_eq!((three.combinations, three.candidates.len()), (576, 64));
        assert!(three.candidates.contains(&three.default));
        assert_eq!(three.default.text(), "batch.commands=128 batch.linger=0s batch.window=0");
    }

    #[test]
    fn the_current_value_is_that_of_the_file_and_never_the_default() {
        let current = |batch: &str| {
            let space = space(&format!("tune = ['commands']\n{batch}"), &["commands=8,64"]).expect("a space");
            space.has_default.then(|| space.default.text())
        };
        assert_eq!(current("batch.commands = 1").as_deref(), Some("batch.commands=1"));
        assert_eq!(current("batch.commands = 64").as_deref(), Some("batch.commands=64"));
        assert_eq!([current(""), current("batch.commands = [1, 64]")], [None, None]);
    }

    #[test]
    fn a_single_command_waits_for_no_company() {
        let text = "tune = ['batch.commands', 'batch.linger']\nbatch = { commands = [1, 64], linger = ['0s', '1ms'] }";
        let candidates: Vec<String> = space(text, &[]).expect("it is").candidates.iter().map(Settings::text).collect();
        let expected = ["commands=1 batch.linger=0s", "commands=64 batch.linger=0s", "commands=64 batch.linger=1ms"];
        assert_eq!(candidates, expected.map(|settings| format!("batch.{settings}")));
    }

    #[test]
    fn an_untunable_config_is_refused_with_the_cause() {
        let refused = |text: &str, set: &[&str], says: &str| {
            let error = space(text, set).expect_err(text);
            assert!(error.contains(says), "{text}: {error}");
        };
        refused("cluster.protocol = 'gossip'", &[], "add a line such as `tune = ");
        refused("tune = ['load.rate']", &[], "is set by the search itself");
        refused("tune = ['commands']\n[cluster]\nreplicas = [3, 5]", &[], "`replicas` has several values");
        refused("tune = ['commands']", &["protocol=[raft,zab]"], "`protocol` has several values");
        refused("tune = ['gossip.k']", &[], "cluster.protocol is \"raft\"");
        refused("tune = ['reads.mode']", &[], "`reads.mode` has no effect here");
        let alone = "tune = ['batch.linger', 'batch.window']\nbatch = { commands = 1, linger = ['0s', '1ms'], window = [1, 2] }";
        refused(alone, &[], "batch.linger has no effect here");
        refused("tune = ['comands']", &[], "did you mean `batch.commands`?");
        refused("tune = ['batch.commands', 'commands']", &[], "twice");
        refused("tune = ['cluster.bind']", &[], "takes one value");
        refused("tune = ['cluster.leader']", &[], "list the values to try");
    }

    #[test]
    fn a_trial_is_one_point_under_its_load() {
        let text = "tune = ['commands']\n[load]\nrate = [10, 20]\n[run]\nwarmup = '1s'\nduration = '4s'";
        // `outstanding` only applies to a closed loop, and the config has an open one.
        assert!(space(text, &["outstanding=77"]).is_err_and(|why| why.contains("does nothing")));
        let space = space(text, &["in_flight_limit=500"]).expect("it is");
        let trial = |load| TuneTrial {
            phase: SearchPhase::Halving,
            settings: Settings::from([("batch.commands", "8".into())]),
            load,
            seconds: 1.0,
            seed: 42,
        };
        let open =
            space.experiment(&trial(TrialLoad::Open { rate: 1234.5 }), &Slo::without_limits()).expect("an experiment");
        let point = &open.points()[0];
        assert_eq!((open.points().len(), point.batch.commands, open.run().seed), (1, 8, 42));
        assert_eq!(point.load.arrival, Arrival::Poisson { rate: 1234.5 });
        assert_eq!((open.run().warmup, open.run().duration), (Duration::from_millis(250), Duration::from_secs(1)));
        let closed = space.experiment(&trial(TrialLoad::Closed), &Slo::without_limits()).expect("an experiment");
        assert!(closed.points()[0].chosen_outstanding().is_some());
    }

    #[test]
    fn the_closed_loop_of_a_config_with_a_burst_has_none() {
        let space =
            space("tune = ['commands']\nfaults = [{ at = '1s', kind = 'load', factor = 3 }]", &[]).expect("it is");
        let trial = TuneTrial {
            phase: SearchPhase::Guessing,
            settings: Settings::default(),
            load: TrialLoad::Closed,
            seconds: 0.0,
            seed: 1,
        };
        assert!(
            space.experiment(&trial, &Slo::without_limits()).is_ok_and(|spec| !spec.points()[0].load.arrival.is_open())
        );
    }
}
