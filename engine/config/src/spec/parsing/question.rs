//! The table `[question]`: the metrics that a config asks for, the axes by which it compares them, and its SLO.

use quorumbench_node::settings::quoting::brief;
use quorumbench_node::settings::units::duration_ns;
use serde_json::{Map, Value as Json};
use toml::de::{DeTable, DeValue};

use crate::sorting::InsertAll;
use crate::spec::keys::value::Value;
use crate::spec::metrics::Metric;
use crate::spec::metrics::percentiles::percentile_help;
use crate::spec::metrics::phases::phase_help;
use crate::spec::parsing::document::own_name;
use crate::spec::parsing::error::{Complaint, SpecError, nearest};
use crate::spec::parsing::scalar::scalar;
use crate::spec::parsing::tables::Written;
use crate::spec::parsing::tune::axis;
use crate::spec::{faults, keys};

/// Most metrics of a question.
pub const MAX_METRICS: usize = 3;

/// The question of a config. An empty list leaves that part to the program.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Question {
    pub metrics: Vec<Metric>,
    /// Coordinates: first those that are compared, then those that make the rows of the answer.
    pub by: Vec<Vec<String>>,
    pub reference: Vec<Reference>,
    /// Conditions such as `p99<5ms`, as they are written.
    pub slo: Vec<String>,
}

/// A value from elsewhere, for the points with some coordinates.
#[derive(Clone, Debug, PartialEq)]
pub struct Reference {
    text: String,
    pub at: Vec<(&'static str, String)>,
    /// A time is in nanoseconds.
    pub value: f64,
}

impl Reference {
    /// Parses a text such as `protocol=zab replicas=5: 18_000`.
    fn parse(text: &str) -> Result<Self, Complaint> {
        let unfit =
            || Complaint::new(format!("cannot have `{}`", brief(text))).help("write `replicas=5: 18_000`, or a time");
        let (place, amount) = text.rsplit_once(':').filter(|_| !text.contains(char::is_control)).ok_or_else(unfit)?;
        let number = amount.trim().trim_end_matches("/s").replace('_', "").parse().ok();
        let value = number.or(duration_ns(amount).ok().map(|ns| ns as f64));
        let value = value.filter(|value| value.is_finite() && *value > 0.0).ok_or_else(unfit)?;
        let coordinate = |setting: &str| {
            let (name, written) = setting.split_once('=').ok_or_else(unfit)?;
            let key = axis(&brief(name))?;
            Ok((key.coordinate, Value::read(&scalar(written), key).map_err(|_| unfit())?.to_string()))
        };
        let at = place.split([' ', ',']).filter(|setting| !setting.is_empty()).map(coordinate);
        Ok(Self { text: text.into(), at: at.collect::<Result<_, Complaint>>()?, value })
    }
}

impl Question {
    /// Returns the question in a resolved spec.
    pub fn in_resolved(spec: &Json) -> Self {
        let words =
            |key: &str| spec[keys::METRICS.section][key].as_array().into_iter().flatten().filter_map(Json::as_str);
        Self {
            metrics: words(keys::METRICS.name).filter_map(Metric::named).collect(),
            by: words(keys::BY.name).map(|axes| axes.split('+').map(str::to_owned).collect()).collect(),
            reference: words(keys::REFERENCE.name).filter_map(|text| Reference::parse(text).ok()).collect(),
            slo: words(keys::SLO.name).map(str::to_owned).collect(),
        }
    }

    /// Returns the conditions of the SLO as `--slo` takes them; `None` if there are none.
    pub fn slo(&self) -> Option<String> {
        (!self.slo.is_empty()).then(|| self.slo.join(","))
    }

    /// Parses the value of one of the table's keys.
    pub(in crate::spec) fn read(&mut self, written: Written<'_>) -> Result<(), SpecError> {
        let Written { key, source, at, items, .. } = written;
        if key.name == keys::SLO.name {
            let unfit = || Complaint::new("takes conditions in quotes").help("write one such as \"p99<5ms\"");
            let condition = |(item, at): &(DeValue<'_>, _)| {
                item.as_str().map(str::to_owned).ok_or_else(|| source.error_of(key, at, unfit()))
            };
            self.slo = items.iter().map(condition).collect::<Result<_, _>>()?;
            return Ok(());
        }
        let is_metrics = key.name == keys::METRICS.name;
        let is_reference = key.name == keys::REFERENCE.name;
        if is_metrics && items.len() > MAX_METRICS {
            let complaint = Complaint::new(format!("names {} metrics", items.len()));
            return Err(source.error_of(key, &at, complaint.help(format!("it takes up to {MAX_METRICS}"))));
        }
        let mut read = Self::default();
        for (item, at) in items {
            let added = match item.as_str() {
                Some(name) if is_metrics => read.add_metric(name),
                Some(text) if is_reference => Reference::parse(text).map(|reference| read.reference.push(reference)),
                Some(names) => read.add_axes(names),
                None => Err(Complaint::new("takes names in quotes")),
            };
            added.map_err(|complaint| source.error_of(key, &at, complaint))?;
        }
        if is_metrics {
            // A reference is of the first metric that it was written for.
            if !self.metrics.is_empty() && self.metrics.first() != read.metrics.first() {
                self.reference.clear();
            }
            self.metrics = read.metrics;
        } else if is_reference {
            self.reference = read.reference;
        } else {
            self.by = read.by;
        }
        Ok(())
    }

    /// Returns the keys that are set, with their lists.
    pub(in crate::spec) fn table(&self) -> Map<String, Json> {
        let metrics: Vec<&str> = self.metrics.iter().map(|metric| metric.name).collect();
        let by: Vec<String> = self.by.iter().map(|axes| axes.join("+")).collect();
        let reference = self.reference.iter().map(|reference| reference.text.as_str()).collect();
        let lists = [
            (keys::METRICS.name, Json::from(metrics)),
            (keys::BY.name, by.into()),
            (keys::REFERENCE.name, reference),
            (keys::SLO.name, self.slo.clone().into()),
        ];
        lists.into_iter().filter(|(_, list)| list[0].is_string()).map(|(key, list)| (key.to_owned(), list)).insert_all()
    }

    fn add_metric(&mut self, name: &str) -> Result<(), Complaint> {
        let unknown =
            || Complaint::new(format!("names `{}`, which is not a metric", brief(name))).help(metric_help(name));
        let metric = Metric::named(name).ok_or_else(unknown)?;
        if self.metrics.contains(&metric) {
            return Err(twice(metric.name));
        }
        self.metrics.push(metric);
        Ok(())
    }

    fn add_axes(&mut self, names: &str) -> Result<(), Complaint> {
        let mut axes: Vec<String> = Vec::new();
        for name in names.split('+') {
            let coordinate = axis(&brief(name.trim())).map(|key| key.coordinate);
            let coordinate = coordinate.or_else(|unknown| faults::axis_named(name.trim()).ok_or(unknown))?;
            if self.by.iter().flatten().chain(&axes).any(|axis| axis == coordinate) {
                return Err(twice(coordinate));
            }
            axes.push(coordinate.to_owned());
        }
        self.by.push(axes);
        Ok(())
    }
}

fn twice(name: &str) -> Complaint {
    Complaint::new(format!("names `{name}` twice")).help("leave one of them out")
}

/// Suggests a metric for an unknown name.
pub fn metric_help(name: &str) -> String {
    if let Some(help) = phase_help(name).or_else(|| percentile_help(name)) {
        return help;
    }
    let near = nearest(name, Metric::all().map(|metric| metric.name).chain(["downtime"]))
        .map(|near| format!("did you mean `{near}`? "));
    let near = if name.to_lowercase().contains("latency") {
        Some("latencies are `p50`, `p99` and `max`; ".into())
    } else {
        near
    };
    format!("{}`quorumbench list metrics` lists all metrics", near.unwrap_or_default())
}

/// Returns whether an override sets a key of the question.
pub fn is_of_question(set: &str) -> bool {
    let name = set.split('=').next().unwrap_or_default().trim();
    let name = own_name(keys::METRICS.section, name.strip_prefix("question.").unwrap_or(name));
    [&keys::METRICS, &keys::BY, &keys::REFERENCE, &keys::SLO].iter().any(|key| key.name == name)
}

/// Returns a config without its question, for builds that do not know the table.
pub fn without_question(config: &str) -> String {
    let Ok(document) = DeTable::parse(config) else { return config.to_owned() };
    let Some((name, table)) = document.get_ref().get_key_value(keys::METRICS.section) else { return config.to_owned() };
    let entries = table.get_ref().as_table().into_iter().flatten();
    let mut spans: Vec<_> = entries.map(|(key, value)| key.span().start..value.span().end).collect();
    spans.push(name.span().start..table.span().end.max(name.span().end));
    let mut start = 0;
    let is_kept = |line: &&str| {
        let place = start..start + line.len();
        start = place.end;
        spans.iter().all(|span| span.end <= place.start || place.end <= span.start)
    };
    config.split_inclusive('\n').filter(is_kept).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::Spec;

    fn parse(text: &str, set: &[&str]) -> Result<Spec, String> {
        let set: Vec<String> = set.iter().map(ToString::to_string).collect();
        Spec::parse(&format!("name = 'x'\n{text}"), "x.toml", &set).map_err(|error| error.to_string())
    }

    #[test]
    fn a_question_reads_back_from_the_manifest_and_from_the_written_config() {
        let text =
            "[question]\nfigures = ['No_Service', 'p99']\nby = 'rate'\nreference = ['rate=5: 2ms']\nslo = 'p99<5ms'";
        let spec = parse(text, &["question.by=cluster.protocol + replicas,load.rate"]).expect("valid");
        let question = Question::in_resolved(&spec.resolved());
        assert_eq!(question.metrics, ["no-service", "p99"].map(Metric::known));
        assert_eq!(question.slo().as_deref(), Some("p99<5ms"));
        assert_eq!(question.by, [vec!["protocol", "replicas"], vec!["rate"]]);
        assert_eq!(Spec::from_resolved(&spec.resolved(), "manifest.json").as_ref(), Ok(&spec));
        assert_eq!(Spec::parse(&spec.to_toml(), "x.toml", &[]), Ok(spec));
    }

    #[test]
    fn a_wrong_question_is_refused_with_the_cause() {
        for (line, cause) in [
            ("figures = ['no-servise']", "did you mean `no-service`?"),
            ("figures = ['p50', 'p90', 'p99', 'max']", "it takes up to 3"),
            ("figures = ['p50', 'P50']", "names `p50` twice"),
            ("figures = [50]", "takes names in quotes"),
            ("by = ['protocl']", "did you mean `cluster.protocol`?"),
            ("by = ['rate+rate']", "names `rate` twice"),
            ("by = ['run.seed']", "is not an axis"),
            ("reference = ['replicas=5 18000']", "write `replicas=5: 18_000`"),
            ("reference = ['replica=5: 1ms']", "did you mean `cluster.replicas`?"),
            ("figure = ['p50']", "did you mean `question.metrics`?"),
        ] {
            let error = parse(&format!("[question]\n{line}"), &[]).expect_err(line);
            assert!(error.contains(cause), "{line}: {error}");
        }
    }

    #[test]
    fn a_question_is_removed_however_it_is_written() {
        for question in [
            "",
            "[question]\nfigures = [\n'p50',\n]\nby = ['rate']\n",
            "question = { figures = ['p50'], by = ['rate'] }\n",
            "question.figures = ['p50']\nquestion.by = ['rate']\n",
        ] {
            let config = format!("name = 'x'\n{question}[load]\nrate = 5\n");
            assert_eq!(without_question(&config), "name = 'x'\n[load]\nrate = 5\n");
        }
    }
}
