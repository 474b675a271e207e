//! Progress of a run: a bar on a terminal, a line for each point elsewhere, and live figures over HTTP.

use std::io::{self, IsTerminal};
use std::sync::Arc;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use quorumbench_config::spec::metrics::{Metric, ResultKind, Unit};
use quorumbench_config::text::console::{note, shown};
use quorumbench_config::text::terminal::{line_width, width, wrap};
use quorumbench_config::text::{percent_text, precision_line, prefix, thousands};
use quorumbench_harness::cluster::Phase;
use quorumbench_harness::runner::observer::is_same_cause;
use quorumbench_node::measure::live::{Gauge, Live};
use serde_json::Value as Json;

mod forecast;
pub(crate) mod metrics;
#[cfg(feature = "tui")]
pub(crate) mod tui;

pub(crate) use forecast::Forecast;
pub(crate) use forecast::Status;
use metrics::Metrics;
pub(crate) use quorumbench_harness::runner::observer::{Observer, Planned};
#[cfg(feature = "tui")]
use tui::Screen;

/// Progress display on standard error.
#[derive(Debug)]
pub(crate) struct Progress<'a> {
    view: View,
    metrics: Option<&'a Metrics>,
    /// Live counters of the clients, if a display shows them.
    live: Option<(Arc<Live>, Gauge)>,
    forecast: Option<Forecast>,
    status: Status,
    began: Instant,
    shown: Instant,
    /// Time at which a line last included a time.
    timed: Instant,
    /// Warnings and failures already printed, which are not repeated: the end of the run counts them.
    said: Vec<String>,
    /// The precision so far, once a run adds rounds until it is enough.
    precision: Option<String>,
}

#[derive(Debug)]
enum View {
    Bar(ProgressBar),
    /// Plain lines, without a terminal.
    Lines,
    Quiet,
    #[cfg(feature = "tui")]
    Screen(Box<Screen>),
}

/// News of the search for a curve's max throughput.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SearchProgress<'a> {
    /// A probe runs at this rate, or in a closed loop. Told every few milliseconds.
    Probing(Option<f64>),
    Found(&'a str),
}

/// Shortest time between two updates, to leave the cores to the measurement.
const PAUSE: Duration = Duration::from_millis(100);

impl<'a> Progress<'a> {
    /// Creates a display for the terminal, or none if `quiet`, and for `metrics`.
    pub(crate) fn new(quiet: bool, metrics: Option<&'a Metrics>) -> Self {
        let view = match (quiet, io::stderr().is_terminal()) {
            (true, _) => View::Quiet,
            (false, false) => View::Lines,
            (false, true) => {
                let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
                bar.set_style(style("{elapsed}  {wide_msg}"));
                View::Bar(bar)
            }
        };
        Self::with(view, metrics)
    }

    /// Creates a full-screen display.
    #[cfg(feature = "tui")]
    pub(crate) fn on(screen: Screen, metrics: Option<&'a Metrics>) -> Self {
        Self::with(View::Screen(Box::new(screen)), metrics)
    }

    fn with(view: View, metrics: Option<&'a Metrics>) -> Self {
        // Live counters are needed only if a display shows them.
        let looks = metrics.is_some() || !matches!(view, View::Lines | View::Quiet);
        let live = looks.then(Arc::<Live>::default).map(|live| (Arc::clone(&live), Gauge::new(live)));
        let (status, now) = (Status::default(), Instant::now());
        Self {
            view,
            metrics,
            live,
            forecast: None,
            status,
            began: now,
            shown: now,
            timed: now,
            said: Vec::new(),
            precision: None,
        }
    }

    /// Removes the bar, so that other output can follow.
    pub(crate) fn clear(&mut self) {
        match &mut self.view {
            View::Bar(bar) => bar.finish_and_clear(),
            View::Lines | View::Quiet => {}
            #[cfg(feature = "tui")]
            View::Screen(screen) => screen.leave(),
        }
    }

    /// Shows the search for the max throughput of the curve with this label.
    pub(crate) fn show_search(&mut self, label: &str, news: SearchProgress<'_>) {
        match news {
            SearchProgress::Probing(rate) => self.show_preparation(|| {
                let rate = rate.map(|rate| format!(" at {}/s", thousands(rate))).unwrap_or_default();
                format!("searching {label}{rate}")
            }),
            SearchProgress::Found(text) => self.say(&format!("  searched {label}: {text}")),
        }
    }

    /// Shows what a run does before its first point. Without a terminal, a line tells that now and then.
    fn show_preparation(&mut self, what: impl Fn() -> String) {
        if matches!(self.view, View::Lines) && self.timed.elapsed() > PREPARATION_SILENCE {
            self.timed = Instant::now();
            self.say(&format!("  {} ({} s so far)", what(), self.began.elapsed().as_secs()));
        } else if self.live.is_some() && self.shown.elapsed() >= PAUSE {
            self.status.label = what();
            self.show(true);
        }
    }

    /// Prints the line of a finished point. The experiment's name is its label if no axis varies. Without a terminal,
    /// long runs print a line only every few points, and sometimes the remaining time.
    fn end(&mut self, name: &str, figures: &str) {
        let (index, total) = (self.status.index, self.status.total);
        if self.precision.is_some() || total > MAX_BAR_LINES && !is_shown(index, total) {
            return;
        }
        let label = if self.status.label.is_empty() { name } else { &self.status.label };
        let mut text = format!("  {label}: {figures}");
        if matches!(self.view, View::Lines) {
            let (done, total) = (self.status.index + 1, self.status.total);
            if !is_shown(done - 1, total) {
                return;
            }
            let left = self.forecast.as_ref().map(|forecast| forecast.left(Instant::now()));
            if let Some(left) = left.filter(|_| done < total && (total > MAX_LINES || self.timed.elapsed() > SILENCE)) {
                self.timed = Instant::now();
                text = format!("{text}  ({done} of {total} points, {})", left_text(left));
            }
        }
        self.say(&text);
        if let View::Bar(bar) = &self.view {
            bar.inc(1);
        }
    }

    /// Prints a message about the current point, unless another point had the same.
    fn say_once(&mut self, what: &str) {
        if !self.said.iter().any(|said| is_same_cause(said, what)) {
            self.said.push(what.to_owned());
            self.say(&format!("  {}{what}", prefix(&self.status.label)));
        }
    }

    /// Prints a line above the bar.
    fn say(&mut self, line: &str) {
        match &mut self.view {
            View::Bar(bar) => bar.println(wrap(&shown(line), width(), "    ")),
            View::Lines => note(&wrap(line, line_width(false), "    ")),
            View::Quiet => {}
            #[cfg(feature = "tui")]
            View::Screen(screen) => screen.say(line.to_owned()),
        }
    }

    /// Updates the displays; `at_once` skips the pause since the last update.
    fn show(&mut self, at_once: bool) {
        let Some((live, gauge)) = self.live.as_mut().filter(|_| at_once || self.shown.elapsed() >= PAUSE) else {
            return;
        };
        let now = Instant::now();
        self.shown = now;
        self.status.figures = gauge.look(now, self.status.phase.is_some_and(Phase::is_measured));
        // The end of a round that was added is not that of the run.
        let forecast = self.forecast.as_ref().filter(|_| self.precision.is_none());
        self.status.left = forecast.map(|forecast| forecast.left(now));
        if let Some(metrics) = self.metrics {
            metrics.show(&self.status);
        }
        match &mut self.view {
            View::Bar(bar) => {
                let preloading = live.preloaded_share().map(|share| preloading_line(share, &self.status.label));
                bar.set_message(shown(&preloading.unwrap_or_else(|| line(&self.status, self.precision.as_deref()))));
                bar.tick();
            }
            View::Lines | View::Quiet => {}
            #[cfg(feature = "tui")]
            View::Screen(screen) => screen.draw(&self.status),
        }
    }
}

/// Largest number of lines about points or interleaved runs without a terminal.
const MAX_LINES: usize = 24;
/// Largest number of points of which each has a line above the bar.
const MAX_BAR_LINES: usize = 100;
/// Longest time between two lines with the remaining time.
const SILENCE: Duration = Duration::from_secs(30);
/// Longest time without a line before the first point.
const PREPARATION_SILENCE: Duration = Duration::from_secs(15);

fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).expect("a constant template is valid").progress_chars("=> ")
}

/// Returns true if number `index` of `total`, from 0, has a line of its own. Of many, only some and the last do.
fn is_shown(index: usize, total: usize) -> bool {
    index + 1 == total || (index + 1).is_multiple_of(total.div_ceil(MAX_LINES).max(1))
}

/// Returns the line that announces one of many runs, with the remaining time of all; `None` if this one has no line
/// of its own.
pub(crate) fn turn_text(turn: usize, turns: usize, what: &str, began: Instant) -> Option<String> {
    let left = (turn > 0).then(|| began.elapsed().mul_f64((turns - turn) as f64 / turn as f64));
    let left = left.map_or_else(String::new, |left| format!(", {}", left_text(left)));
    is_shown(turn, turns).then(|| format!("run {} of {turns}{what}{left}", turn + 1))
}

/// Formats the remaining time, such as `1m 15s left`.
fn left_text(left: Duration) -> String {
    format!("{} left", humantime::format_duration(Duration::from_secs(left.as_secs())))
}

/// Returns the text after the bar, the most important first, since narrow terminals cut off the end.
fn line(status: &Status, precision: Option<&str>) -> String {
    let first = status.left.map(left_text).or_else(|| precision.map(str::to_owned));
    let left = first.map(|first| first + "  ").unwrap_or_default();
    format!("{left}{}", status.text())
}

/// Returns a second bar, for the keys that are written before a point's load.
fn preloading_line(share: f64, label: &str) -> String {
    format!(
        "preloading keys [{:<20}] {:.0} %  {label}",
        "=".repeat((20.0 * share) as usize) + ">",
        (100.0 * share).floor()
    )
}

/// Returns the doctor's findings, with a hint at the command if there are any.
pub(crate) fn found(lines: &[String]) -> Vec<String> {
    let more = (!lines.is_empty()).then(|| "`quorumbench doctor` has details".to_owned());
    lines.iter().cloned().chain(more).collect()
}

impl Observer for Progress<'_> {
    fn found(&mut self, lines: &[String]) {
        found(lines).iter().for_each(|line| self.say(line));
    }

    fn system_trial(&mut self, system: &str) {
        self.show_preparation(|| format!("running the trial of {system}"));
    }

    fn plan(&mut self, name: &str, plan: Vec<Planned>) {
        name.clone_into(&mut self.status.name);
        self.forecast = Some(Forecast::new(plan, Instant::now()));
    }

    fn live(&self) -> Option<Arc<Live>> {
        self.live.as_ref().map(|(live, _)| Arc::clone(live))
    }

    fn begin(&mut self, index: usize, total: usize, label: &str) {
        let name = std::mem::take(&mut self.status.name);
        let axes = self.forecast.as_mut().map(|forecast| forecast.begin(index, Instant::now())).unwrap_or_default();
        if let Some((_, gauge)) = &mut self.live {
            gauge.restart();
        }
        self.status = Status { name, index, total, label: label.to_owned(), axes, ..Status::default() };
        if let View::Bar(bar) = &self.view {
            bar.set_style(style("[{bar:10}] {pos}/{len} points  {wide_msg}"));
            bar.set_length(total as u64);
            bar.set_position(index as u64);
        }
        self.show(true);
    }

    fn phase(&mut self, phase: Phase) {
        let changed = self.status.phase.replace(phase) != Some(phase);
        self.show(changed);
    }

    fn trials(&mut self, finished: usize, of: usize) {
        self.status.trials = Some((finished, of));
        self.show(false);
    }

    fn precision(&mut self, rounds: usize, precision: f64) {
        self.precision =
            Some(if precision > 0.0 { format!("within {}", percent_text(precision)) } else { "more rounds".into() });
        // Without a ratio that more rounds would narrow, there is nothing to tell.
        if precision > 0.0 {
            self.say(&precision_line(rounds, precision));
        }
    }

    fn warn(&mut self, warning: &str) {
        self.say_once(&format!("warning, so far: {warning}"));
    }

    fn failed(&mut self, why: &str) {
        self.say_once(&format!("failed: {why}"));
    }

    fn finished(&mut self, line: &Json) {
        #[cfg(feature = "tui")]
        if let View::Screen(screen) = &mut self.view {
            screen.add(&self.status.label, line);
        }
        self.end(line["name"].as_str().unwrap_or_default(), &figures_text(line));
    }
}

/// Lists the figures of a result that its family shows while a run goes on.
fn figures_text(line: &Json) -> String {
    let text = |name: &&str| {
        let figure = Metric::known(name);
        let (title, value) = (figure.title_in(line), figure.short_text(figure.of(line)?));
        Some(if figure.unit == Unit::PerSecond { format!("{value} {title}") } else { format!("{title} {value}") })
    };
    let figures: Vec<String> = ResultKind::of(line).progress.iter().filter_map(text).collect();
    figures.join(", ")
}

#[cfg(test)]
mod tests {
    use quorumbench_node::measure::live::Figures;

    use super::*;

    #[test]
    fn the_bar_keeps_time_and_speed_at_80_columns() {
        let figures = Figures { throughput: 1_012_345.6, p99_ns: Some(1_234_567), ..Figures::default() };
        let left = Some(Duration::from_millis(75_400));
        let label = "protocol=multipaxos/rate=400000".to_owned();
        let status = Status { label, phase: Some(Phase::Measuring), figures, left, ..Status::default() };
        let text = line(&status, None);
        assert_eq!(text, "1m 15s left  1,012,346/s, p99 1.23 ms  measuring  protocol=multipaxos/rate=400000");
        let bar = "[==========] 100/240 points  ";
        let figures = text.find("  measuring").expect("a phase");
        assert!(bar.len() + figures <= 80, "{}", bar.len() + figures);
        let starting = Status { phase: Some(Phase::Starting), figures: Figures::default(), ..status.clone() };
        assert_eq!(line(&starting, None), "1m 15s left  starting  protocol=multipaxos/rate=400000");
        let trials = Status { phase: None, trials: Some((3, 10)), left: None, ..status };
        assert_eq!(line(&trials, None), "trial 3 of 10  protocol=multipaxos/rate=400000");
    }

    #[test]
    fn a_log_of_many_points_is_short() {
        let shown = |total: usize| (0..total).filter(|&index| is_shown(index, total)).count();
        assert_eq!([1, 9, 24, 25, 240, 1000].map(shown), [1, 9, 24, 13, 24, 24]);
        assert!([9, 25, 1000].iter().all(|&total| is_shown(total - 1, total)), "the last is among them");
    }

    #[test]
    fn a_failure_common_to_all_points_is_printed_once() {
        let mut progress = Progress::with(View::Quiet, None);
        for replica in 0..240 {
            progress.failed(&format!("replica {replica}: no files"));
        }
        progress.warn("late");
        assert_eq!(progress.said, ["failed: replica 0: no files", "warning, so far: late"]);
    }

    #[test]
    fn nothing_is_counted_where_nobody_looks() {
        assert!(Progress::with(View::Quiet, None).live().is_none());
        assert!(Progress::with(View::Lines, None).live().is_none());
        let metrics = Metrics::serve(std::net::TcpListener::bind("127.0.0.1:0").expect("a port")).expect("a free port");
        assert!(Progress::with(View::Quiet, Some(&metrics)).live().is_some());
    }
}
