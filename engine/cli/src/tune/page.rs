//! Page of a search: its outcome, what was tried, and how far each candidate came.

use quorumbench_analysis::compare::statistics::median;
use quorumbench_analysis::limits::Limit;
use quorumbench_analysis::lines::{Entry, Line};
use quorumbench_analysis::lists::grouped;
use quorumbench_analysis::report::document::{
    Axis, Cell, Chart, ChartSeries, Column, Dot, LegendEntry, ReportUnit, Section, Table, TableRow,
};
use quorumbench_analysis::report::{Charts, Report, SEARCH};
use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::text::thousands;

use super::journal::Step;
use super::objective::Goal;
use super::remarks::Remarks;
use super::slo::SloVerdict;
use super::space::Space;
use super::text::{VERSUS_TITLE, held_title, value_text, versus_cells};
use super::{Contender, Plan, SearchPhase, Settings, TrialLoad, TuneOutcome, findings};

/// A search as far as it has come.
pub(super) struct Searched<'a> {
    pub(super) space: &'a Space,
    pub(super) plan: &'a Plan,
    pub(super) steps: &'a [Step],
    /// `None` for a search that has not finished.
    pub(super) outcome: Option<&'a TuneOutcome>,
    pub(super) remarks: &'a Remarks,
}

impl Searched<'_> {
    pub(super) fn report(&self) -> Report {
        let Self { space, plan, steps, .. } = *self;
        let lines = match self.outcome {
            Some(outcome) => findings::lines(outcome, self.remarks, space, plan),
            None => vec![Line::new(
                "Problems",
                [Entry::main("The search has not finished: `tune --resume` goes on with it.")],
            )],
        };
        let title = format!(
            "Which settings of {} give {}{}?",
            space.spec.name(),
            space.objective.goal.words(),
            plan.slo.under()
        );
        let subject = format!("{} runs of {} candidates", steps.len(), self.tried().len());
        let mut report = Report::new(title, subject, Vec::new(), Vec::new());
        report.set_findings(lines, &space.conditions());
        let text = if matches!(space.objective.goal, Goal::Key(_)) {
            "Candidates run from the lowest value on, until three meet the SLO. These run in turn."
        } else {
            "Short runs rank all candidates, the better half runs longer, and the finalists run in turn."
        };
        report.add_table(Section::new("finalists", "Finalists", &[text]), self.finalists());
        let text = "Each dot is the median of the longest runs of a candidate under one load. Only finalists have all their loads.";
        report.add_charts(Section::new(SEARCH, "What was tried", &[text]), vec![self.charts()]);
        if let Some(limit) = self.drawn_limit() {
            report.add_slo(format!("{SEARCH}-1-1"), &limit);
        }
        report.add_table(Section::new("candidates", "All candidates", &[]), self.candidates());
        report
    }

    fn contenders(&self) -> &[Contender] {
        self.outcome.map_or(&[], |outcome| &outcome.contenders)
    }

    fn name(&self, settings: &Settings) -> String {
        match () {
            () if self.outcome.and_then(TuneOutcome::recommended).is_some_and(|best| best.settings == *settings) => {
                format!("{} (recommended)", settings.text())
            }
            () if *settings == self.plan.default => format!("{} (current)", settings.text()).trim_start().into(),
            () => settings.text(),
        }
    }

    fn finalists(&self) -> Table {
        let [goal, delay] = self.space.metrics();
        let row = |each: &Contender| {
            let at = each.confirmed.unwrap_or_default();
            let [ratio, verdict] = versus_cells(each, at);
            let level = each.levels.get(at);
            let cells = vec![
                Cell::of(level.map(|level| median(&level.values)).filter(|value| value.is_finite())),
                Cell::of(level.map(|level| level.delay).filter(|delay| delay.is_finite())),
                Cell::text(level.map(|level| format!("{} of {}", level.held, level.values.len())).unwrap_or_default()),
                Cell::text(ratio),
                Cell::text(verdict),
            ];
            TableRow { names: vec![self.name(&each.settings)], cells, doubts: Vec::new() }
        };
        let metrics = [goal, delay].map(|metric| Column { title: metric.title(), unit: ReportUnit::of(metric) });
        let columns = metrics.into_iter().chain([held_title(self.plan), VERSUS_TITLE, "verdict"].map(words)).collect();
        let rows = self.contenders().iter().map(row).collect();
        Table { title: "Confirming runs".into(), note: String::new(), names: vec!["settings".into()], columns, rows }
    }

    /// Returns the steps of each candidate, those that came furthest first.
    fn tried(&self) -> Vec<(&Settings, Vec<&Step>)> {
        let mut tried = grouped(self.steps, |step| &step.trial.settings);
        tried.shared_sort_by_key(|(_, steps)| std::cmp::Reverse(steps[steps.len() - 1].step));
        tried
    }

    fn candidates(&self) -> Table {
        let (objective, [goal, _]) = (self.space.objective, self.space.metrics());
        let row = |(settings, steps): (&Settings, Vec<&Step>)| {
            let last = steps[steps.len() - 1];
            let longest =
                steps.iter().filter(|step| length(step) >= length(last) && step.trial.load != TrialLoad::Closed);
            let held = longest.clone().filter(|step| step.verdict == SloVerdict::Held);
            let held: Vec<f64> = held.map(|step| objective.value_and_delay(&step.seen).0).collect();
            let value = match () {
                () if held.is_empty() => String::new(),
                () if objective.is_rate() => value_text(goal, held.iter().copied().fold(0.0, f64::max)),
                () => value_text(goal, median(&held)),
            };
            let missed = longest.rev().find_map(|step| match (&step.verdict, step.trial.load) {
                (SloVerdict::Held, _) => None,
                (SloVerdict::Missed(why) | SloVerdict::GeneratorLimited(why), TrialLoad::Open { rate }) => {
                    Some(format!("{why} at {}/s", thousands(rate)))
                }
                (SloVerdict::Missed(why) | SloVerdict::GeneratorLimited(why), _) => Some(why.clone()),
            });
            let reached = match last.trial.phase {
                SearchPhase::Guessing | SearchPhase::Halving => "short runs",
                SearchPhase::Searching => "full runs",
                SearchPhase::Confirming => "the final",
            };
            let cells = [reached.into(), steps.len().to_string(), value, missed.unwrap_or_default()].map(Cell::text);
            TableRow { names: vec![self.name(settings)], cells: cells.into(), doubts: Vec::new() }
        };
        Table {
            title: "The longest runs of each".into(),
            note: String::new(),
            names: vec!["settings".into()],
            columns: ["reached", "runs", &format!("{} within the SLO", goal.title()), "last miss"].map(words).into(),
            rows: self.tried().into_iter().map(row).collect(),
        }
    }

    fn charts(&self) -> Charts {
        let finalists = self.contenders();
        let mut legend: Vec<LegendEntry> = finalists
            .iter()
            .enumerate()
            .map(|(at, each)| LegendEntry::candidate(self.name(&each.settings), at))
            .collect();
        let mut series = Vec::new();
        for (settings, steps) in self.tried().into_iter().rev() {
            let key = finalists.iter().position(|each| each.settings == *settings).unwrap_or(finalists.len());
            let mut dots = self.dots(&steps);
            if key == finalists.len() {
                // The lines of dozens of candidates would hide those of the finalists.
                let best = dots.iter().rposition(|dot| dot.doubts.is_empty()).unwrap_or_default();
                dots = dots.into_iter().skip(best).take(1).collect();
            }
            series.push(ChartSeries { key, dense: false, dots });
        }
        series.retain(|series| !series.dots.is_empty());
        if series.iter().any(|series| series.key == finalists.len()) {
            legend.push(LegendEntry::others("other candidates"));
        }
        let [goal, _] = self.space.metrics();
        let drawn = self.drawn_metric();
        let dots = || series.iter().flat_map(|series| &series.dots);
        let x = Axis::around(&goal.title(), ReportUnit::of(goal), dots().map(|dot| dot.x));
        let heights = dots().map(|dot| dot.y).chain(self.drawn_limit().map(|limit| limit.value));
        let y = Axis::around(&drawn.title(), ReportUnit::of(drawn), heights);
        let title = format!("{} over {}", drawn.title(), goal.title());
        let chart = (!series.is_empty()).then(|| (Chart { title, x, y, series, marks: Vec::new() }, Vec::new()));
        Charts { title: String::new(), coordinates: Vec::new(), priority: 0, legend, drawn: Vec::from_iter(chart) }
    }

    /// Returns the metric of the vertical axis.
    fn drawn_metric(&self) -> Metric {
        self.deciding_metric().unwrap_or_else(|| self.space.metrics()[1])
    }

    /// Returns the SLO's first metric if the search lowers a key, because only the SLO then decides how low it can go.
    fn deciding_metric(&self) -> Option<Metric> {
        if matches!(self.space.objective.goal, Goal::Key(_)) { self.plan.slo.metrics().next() } else { None }
    }

    /// Returns the condition of the SLO on the metric of the vertical axis.
    fn drawn_limit(&self) -> Option<Limit> {
        self.plan.slo.limits().into_iter().find(|limit| limit.metric == self.drawn_metric())
    }

    /// Returns the place of a step's run on both axes.
    fn place(&self, step: &Step) -> (f64, f64) {
        let (value, delay) = self.space.objective.value_and_delay(&step.seen);
        (value, self.deciding_metric().map_or(delay, |metric| step.seen.metric(metric.name)))
    }

    /// Returns a dot for each load of a candidate, from the lightest to the heaviest.
    fn dots(&self, steps: &[&Step]) -> Vec<Dot> {
        let open = steps.iter().filter(|step| step.trial.load != TrialLoad::Closed);
        let rate = |step: &Step| if let TrialLoad::Open { rate } = step.trial.load { rate.to_bits() } else { 0 };
        let mut loads = grouped(open, |step| rate(step));
        loads.shared_sort_by_key(|(rate, _)| *rate);
        let dot = |(_, mut steps): (u64, Vec<&&Step>)| {
            let longest = steps.iter().map(|step| length(step)).fold(0.0, f64::max);
            steps.retain(|step| length(step) >= longest);
            let (values, heights): (Vec<f64>, Vec<f64>) = steps.iter().map(|step| self.place(step)).unzip();
            let missed = steps.iter().filter(|step| step.verdict != SloVerdict::Held).count();
            let doubts = Vec::from_iter((2 * missed >= steps.len()).then(|| "misses_the_SLO".to_owned()));
            let dot = Dot {
                x: median(&values),
                y: median(&heights),
                label: steps[0].trial.settings.text(),
                doubts,
                ..Dot::default()
            };
            (dot.x.is_finite() && dot.y.is_finite()).then_some(dot)
        };
        loads.into_iter().filter_map(dot).collect()
    }
}

/// Returns the length of a step's run, in seconds or trials.
fn length(step: &Step) -> f64 {
    if let TrialLoad::Epidemics { trials } = step.trial.load { trials as f64 } else { step.trial.seconds }
}

fn words(title: &str) -> Column {
    Column { title: title.into(), unit: ReportUnit::Number }
}
