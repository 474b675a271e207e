//! The lines that a measured program prints.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use hdrhistogram::Histogram;
use quorumbench_config::spec::duration_ns;
use quorumbench_config::text::files::MAX_OUTPUT;
use quorumbench_harness::results::{decode_histogram, named};
use quorumbench_node::measure::{LONGEST_NS, histogram};
use serde::Deserialize;
use serde_json::{Map, Value as Json};

/// Sum of a program's lines about one point.
#[derive(Debug)]
pub(crate) struct PrintedPoint {
    pub(super) axes: Map<String, Json>,
    pub(super) window_ns: f64,
    pub(super) responses: Histogram<u64>,
    pub(super) errors: u64,
    /// True if a histogram without a unit has times too short to be likely in nanoseconds.
    pub(super) may_lack_unit: bool,
}

/// Parses lines. Several of one point are intervals that follow each other, and add up.
pub(crate) fn points<'a>(lines: impl Iterator<Item = &'a str>) -> Result<Vec<PrintedPoint>, String> {
    let mut points: Vec<PrintedPoint> = Vec::new();
    let mut places = BTreeMap::new();
    for line in lines {
        let point = Report::parse(line)?.point()?;
        let place = *places.entry(named(&point.axes).collect::<Vec<_>>()).or_insert(points.len());
        if let Some(earlier) = points.get_mut(place) {
            earlier.window_ns += point.window_ns;
            earlier.responses += &point.responses;
            earlier.errors = earlier.errors.saturating_add(point.errors);
        } else {
            points.push(point);
        }
    }
    Ok(points)
}

/// Line that a program prints for a point.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Report {
    /// Coordinates of the point; empty if the program has only one.
    #[serde(default)]
    axes: Map<String, Json>,
    /// Length of the measurement; a log has its own.
    window_ns: Option<f64>,
    /// Response time of each command.
    #[serde(default)]
    response_ns: Vec<f64>,
    /// Histogram of the response times instead: base64 of the V2-deflate form, which every `HdrHistogram` library writes.
    response_histogram: Option<String>,
    /// Path of a log of such histograms instead.
    response_log: Option<PathBuf>,
    /// Tag of the log's lines that count; absent for those without one.
    log_tag: Option<String>,
    /// Unit of the values in a histogram or a log, such as `us`.
    histogram_unit: Option<String>,
    /// Commands that failed, which have no response time. Some languages print a count as `90.0`.
    #[serde(default)]
    errors: f64,
}

impl Report {
    /// Parses a line, or returns what is wrong with it. The load is a closed loop unless the axes say otherwise.
    fn parse(line: &str) -> Result<Self, String> {
        let mut report: Self = serde_json::from_str(line).map_err(|error| error.to_string())?;
        report.axes.entry("arrival").or_insert("closed".into());
        if let Some(window_ns) = report.window_ns.filter(|&ns| ns < 1.0) {
            return Err(format!("window_ns is {window_ns}; {IN_NANOSECONDS}"));
        }
        if report.errors.fract() != 0.0 || !(0.0..=MAX_ERRORS).contains(&report.errors) {
            return Err(format!("errors is {:?}, which is not a count of commands", report.errors));
        }
        let histograms = usize::from(report.response_histogram.is_some()) + usize::from(report.response_log.is_some());
        if usize::from(!report.response_ns.is_empty()) + histograms > 1 {
            return Err(
                "two of response_ns, response_histogram and response_log give the latencies: leave one out".into()
            );
        }
        if report.histogram_unit.is_some() && histograms == 0
            || report.log_tag.is_some() && report.response_log.is_none()
        {
            return Err("histogram_unit needs a histogram or a log, and log_tag a log".into());
        }
        if let Some(wrong) = report.response_ns.iter().find(|&&ns| !(ns.is_finite() && ns >= 0.0)) {
            return Err(format!("response_ns has {wrong}"));
        }
        if 2 * report.response_ns.iter().filter(|&&ns| 0.0 < ns && ns < 1.0).count() > report.response_ns.len() {
            return Err(format!("most of response_ns is below 1; {IN_NANOSECONDS}"));
        }
        Ok(report)
    }

    fn point(self) -> Result<PrintedPoint, String> {
        let unit = self.histogram_unit.as_ref().map(|unit| duration_ns(&format!("1{unit}"))).transpose();
        let unit_ns = unit.map_err(|why| format!("histogram_unit: {why}"))?;
        let mut responses = histogram();
        let mut add = |text: &str| add_histogram(&mut responses, text, unit_ns.unwrap_or(1));
        self.response_histogram.as_deref().map(&mut add).transpose()?;
        let log_ns = self.response_log.as_ref().map(|path| read_log(path, self.log_tag.as_deref(), add)).transpose()?;
        let window_ns = self.window_ns.or(log_ns).ok_or("window_ns is missing")?;
        self.response_ns.iter().for_each(|&ns| responses.saturating_record(ns as u64));
        if responses.len() as f64 > window_ns {
            return Err(format!("window_ns is {window_ns} for {} commands; {IN_NANOSECONDS}", responses.len()));
        }
        if self.response_ns.iter().any(|&ns| ns > LONGEST_NS as f64) {
            return Err(format!("response_ns has {TOO_LONG}"));
        }
        let median = responses.value_at_quantile(0.5);
        if median as f64 > MAX_WINDOWS * window_ns {
            return Err(format!("window_ns is {window_ns} for times of {median}; {IN_NANOSECONDS}"));
        }
        let may_lack_unit = unit_ns.is_none() && self.response_ns.is_empty() && (1..MIN_LIKELY_NS).contains(&median);
        Ok(PrintedPoint { axes: self.axes, window_ns, responses, errors: self.errors as u64, may_lack_unit })
    }
}

fn add_histogram(sum: &mut Histogram<u64>, text: &str, unit_ns: u64) -> Result<(), String> {
    let read = decode_histogram(text.trim()).ok_or("response_histogram, or a line of the log, is not a histogram")?;
    for step in read.iter_recorded() {
        let value = read.median_equivalent(step.value_iterated_to());
        let ns = value
            .checked_mul(unit_ns)
            .filter(|&ns| ns <= LONGEST_NS)
            .ok_or_else(|| format!("a histogram has {TOO_LONG}"))?;
        sum.saturating_record_n(ns, step.count_at_value());
    }
    Ok(())
}

/// Passes the histograms of an interval log that have this tag to `add`. Returns the length of their intervals in nanoseconds.
fn read_log(path: &Path, tag: Option<&str>, mut add: impl FnMut(&str) -> Result<(), String>) -> Result<f64, String> {
    let unfit = |why: String| format!("response_log {}: {why}", path.display());
    let text = MAX_OUTPUT.read_to_string(path).map_err(|error| unfit(error.to_string()))?;
    let (mut seconds, mut other_tag) = (0.0, None);
    for (number, line) in (1..).zip(text.lines().map(str::trim)) {
        if line.is_empty() || line.starts_with(['#', '"']) {
            continue;
        }
        let tagged = line.strip_prefix("Tag=").and_then(|line| line.split_once(','));
        let (own, fields) = tagged.map_or((None, line), |(own, fields)| (Some(own), fields));
        let wrong = || unfit(format!("line {number} is not a start, a length, a maximum and a histogram"));
        let [_, length, _, histogram] = fields.split(',').collect::<Vec<_>>()[..] else { return Err(wrong()) };
        if own == tag {
            seconds +=
                length.parse().ok().filter(|length: &f64| length.is_finite() && *length >= 0.0).ok_or_else(wrong)?;
            add(histogram)?;
        } else {
            other_tag = other_tag.or(own);
        }
    }
    let remedy =
        other_tag.map(|other| format!("; choose its lines as by \"log_tag\": \"{other}\"")).unwrap_or_default();
    Some(seconds * 1e9).filter(|&ns| ns >= 1.0).ok_or_else(|| unfit(format!("it has no interval{remedy}")))
}

const TOO_LONG: &str = "a time above an hour, the longest that is recorded";
/// Shortest median that a histogram without a unit has without a note.
const MIN_LIKELY_NS: u64 = 10_000;
const IN_NANOSECONDS: &str = "times are in nanoseconds, so multiply seconds by 1e9";
/// The longest median response time, in windows. A longer one is in another unit.
const MAX_WINDOWS: f64 = 100.0;
/// Largest count that a floating-point number holds exactly, rounded down.
const MAX_ERRORS: f64 = 1e15;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_says_what_is_wrong_with_it() {
        let report = Report::parse(r#"{"axes": {"clients": 4}, "window_ns": 1000.5, "response_ns": [10, 20.5]}"#);
        assert_eq!(report.and_then(Report::point).map(|point| point.responses.len()), Ok(2));
        let wrong = [
            (r#"{"response_ns": [1]}"#, "window_ns"),
            (r#"{"window_ns": 0}"#, "window_ns is 0"),
            (r#"{"window_ns": -5}"#, "window_ns is -5"),
            (r#"{"window_ns": 1, "respons_ns": [1]}"#, "respons_ns"),
            (r#"{"window_ns": 1, "response_ns": [-1]}"#, "-1"),
            (r#"{"window_ns": 1, "response_ns": [1], "response_histogram": "x"}"#, "leave one out"),
            (r#"{"window_ns": 1, "response_histogram": "x"}"#, "not a histogram"),
            (r#"{"window_ns": 1, "errors": -1}"#, "errors is -1"),
            (r#"{"window_ns": 1, "errors": 0.5}"#, "not a count of commands"),
            (r#"{"window_ns": 0.9, "response_ns": [0.4, 0.5]}"#, "multiply seconds"),
            (r#"{"window_ns": 1e9, "response_ns": [0.4, 0.5, 1.2]}"#, "multiply seconds"),
            (r#"{"window_ns": 2, "response_ns": [1000, 1000, 1000]}"#, "multiply seconds"),
        ];
        for (line, part) in wrong {
            let said = Report::parse(line).and_then(Report::point).expect_err(line);
            assert!(said.contains(part), "{line}: {said}");
        }
    }

    fn encoded(value: u64) -> String {
        let mut times = histogram();
        times.saturating_record_n(value, 10);
        quorumbench_harness::results::encode_histogram(&times)
    }

    #[test]
    fn lines_of_one_point_add_up_in_their_unit() {
        let line = |unit: &str| format!(r#"{{"window_ns": 1e9, "response_histogram": "{}"{unit}}}"#, encoded(850));
        let in_us = line(r#", "histogram_unit": "us", "errors": 1"#);
        let [point] = &points([&*in_us, &in_us].into_iter()).expect("points")[..] else { panic!("one point") };
        assert_eq!((point.window_ns as u64, point.responses.len(), point.errors), (2_000_000_000, 20, 2));
        assert!(point.responses.equivalent(point.responses.max(), 850_000) && !point.may_lack_unit);
        assert!(points([&*line("")].into_iter()).expect("points")[0].may_lack_unit);
    }

    #[test]
    fn a_log_gives_the_intervals_of_its_tag_and_no_damage_panics() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let (fast, slow) = (encoded(20_000), encoded(90_000));
        let log = format!(
            "#[v1.3]\r\n\"Start\"\r\nTag=a,0,0.5,0.1,{fast}\r\nTag=b,0,1,0.1,{slow}\r\nTag=a,0.5,1.5,0.1,{fast}"
        );
        let read = |log: &[u8], tag: Option<&str>| {
            std::fs::write(&file, log).expect("written");
            Report::parse(&serde_json::json!({"response_log": file.path(), "log_tag": tag}).to_string())?.point()
        };
        let point = read(log.as_bytes(), Some("a")).expect("a point");
        assert_eq!(
            (point.window_ns as u64, point.responses.len(), point.responses.max() / 1000),
            (2_000_000_000, 20, 20)
        );
        assert!(read(log.as_bytes(), None).is_err_and(|why| why.contains(r#""log_tag": "a""#)));
        let mut prng = quorumbench_protocols::Prng::new(1);
        for _ in 0..300 {
            let mut damaged = log.clone().into_bytes();
            damaged[prng.below(log.len() as u64) as usize] = prng.next_u64() as u8;
            assert!(read(&damaged, Some("a")).ok().is_none_or(|point| point.window_ns >= 1.0));
        }
    }
}
