//! The core workloads of YCSB (Cooper et al., *Benchmarking Cloud Serving Systems with YCSB*, 2010), and their files.
//!
//! Names and defaults of properties are those of YCSB's class `CoreWorkload`, which go-ycsb calls `core`.

use std::collections::BTreeMap;
use std::fmt;

use quorumbench_node::settings::Keys;
use quorumbench_node::settings::distribution::{EXPONENT, MAX_KEYS};
use quorumbench_node::settings::quoting::brief;

use crate::sorting::{InsertAll, SharedSort};
use crate::spec::parsing::error::nearest;
use crate::spec::parsing::properties::{self, Property};

/// The properties that decide a load. It is written as the nearest built-in workload, and the properties that differ from it:
/// `workloada recordcount=5000`.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::spec) struct YcsbWorkload(BTreeMap<&'static str, String>);

/// The treatment of a property.
#[derive(Clone, Copy)]
enum Rule {
    /// A whole number in a range, with its default.
    Count(&'static str, [u64; 2]),
    /// A number from 0 to a maximum, with its default.
    Number(&'static str, f64),
    /// A name in [`DISTRIBUTIONS`].
    Distribution,
    /// The only value that runs, with `|` between its spellings, and the reason.
    Only(&'static str, &'static str),
    /// A property that a config decides, with the remedy.
    Refused(&'static str),
    /// A property without an effect on any load that runs. A name with a dot at its end stands for all that begin so.
    Idle,
}

#[rustfmt::skip]
const RULES: &[(&str, Rule)] = &[
    ("recordcount", Rule::Count("0", [0, MAX_KEYS])),
    ("operationcount", Rule::Count("0", [0, u64::MAX])),
    ("fieldcount", Rule::Count("10", [1, MAX_RECORD_BYTES])),
    ("fieldlength", Rule::Count("100", [0, MAX_RECORD_BYTES])),
    ("readproportion", Rule::Number("0.95", MAX_WEIGHT)),
    ("updateproportion", Rule::Number("0.05", MAX_WEIGHT)),
    ("insertproportion", Rule::Number("0", MAX_WEIGHT)),
    ("readmodifywriteproportion", Rule::Number("0", MAX_WEIGHT)),
    ("requestdistribution", Rule::Distribution),
    ("hotspotdatafraction", Rule::Number("0.2", 1.0)),
    ("hotspotopnfraction", Rule::Number("0.8", 1.0)),
    ("scanproportion", Rule::Only("0", "there are no scans")),
    ("workload", Rule::Only("CoreWorkload|core", "other classes have other operations")),
    ("readallfields", Rule::Only("true", "a read returns the whole record")),
    ("fieldlengthdistribution", Rule::Only("constant", "`load.payload` takes a mix of sizes")),
    ("insertorder", Rule::Only("hashed", "keys are numbers without an order")),
    ("insertstart", Rule::Only("0", "all records are loaded")),
    ("zeropadding", Rule::Only("1", "keys are numbers without padding")),
    ("dataintegrity", Rule::Only("false", "--check verifies values")),
    ("dotransactions", Rule::Only("true", "loading is not measured")),
    ("batch.size", Rule::Only("1", "set `batch.commands` instead")),
    ("etcd.serializable_reads", Rule::Only("false", "set `reads.mode` instead")),
    ("insertcount", Rule::Refused("leave it out, since all of `recordcount` are loaded")),
    ("threadcount", Rule::Refused("leave it out, and set `load.outstanding` of a closed loop")),
    ("target", Rule::Refused("leave it out, and set `load.rate`")),
    ("writeallfields", Rule::Idle), ("readallfieldsbyname", Rule::Idle), ("fieldnameprefix", Rule::Idle),
    ("minfieldlength", Rule::Idle), ("fieldlengthhistogram", Rule::Idle), ("exponential.", Rule::Idle),
    ("minscanlength", Rule::Idle), ("maxscanlength", Rule::Idle), ("scanlengthdistribution", Rule::Idle),
    ("maxscanrate", Rule::Idle), ("scanoptimelimit", Rule::Idle), ("discardscannedrecord", Rule::Idle),
    ("core_workload_insertion_retry_limit", Rule::Idle), ("core_workload_insertion_retry_interval", Rule::Idle),
    ("core_workload_insertion_keep_going_on_error", Rule::Idle), ("maxexecutiontime", Rule::Idle),
    ("db", Rule::Idle), ("table", Rule::Idle), ("columnfamily", Rule::Idle), ("label", Rule::Idle),
    ("measurementtype", Rule::Idle), ("measurement.", Rule::Idle), ("histogram.", Rule::Idle), ("hdrhistogram.", Rule::Idle),
    ("timeseries.", Rule::Idle), ("htrace.", Rule::Idle), ("status", Rule::Idle), ("status.", Rule::Idle),
    ("exporter", Rule::Idle), ("exportfile", Rule::Idle), ("reportlatencyforeacherror", Rule::Idle),
    ("latencytrackederrors", Rule::Idle), ("keyprefix", Rule::Idle), ("warmuptime", Rule::Idle), ("verbose", Rule::Idle),
    ("silence", Rule::Idle), ("dropdata", Rule::Idle), ("outputstyle", Rule::Idle), ("debug.", Rule::Idle),
];

/// Prefixes of the properties that configure a database's driver, such as `etcd.endpoints`.
#[rustfmt::skip]
const DRIVERS: &[&str] = &[
    "aerospike", "badger", "basicdb", "bolt", "cassandra", "db", "dynamodb", "es", "etcd", "fdb", "minio", "mongodb", "mysql",
    "pg", "redis", "rocksdb", "spanner", "sqlite", "tidb", "tikv", "zookeeper",
];
/// Most problems that an error lists.
const MAX_PROBLEMS: usize = 20;

/// The built-in workloads, which all have [`COMMON`] too.
#[rustfmt::skip]
const BUILT_IN: [(&str, &str); 6] = [
    ("workloada", "readproportion=0.5 updateproportion=0.5"),
    ("workloadb", "readproportion=0.95 updateproportion=0.05"),
    ("workloadc", "readproportion=1"),
    ("workloadd", "readproportion=0.95 insertproportion=0.05 requestdistribution=latest"),
    ("workloade", "readproportion=0 scanproportion=0.95 insertproportion=0.05"),
    ("workloadf", "readproportion=0.5 readmodifywriteproportion=0.5"),
];
const COMMON: &str = "recordcount=1000 operationcount=1000 requestdistribution=zipfian updateproportion=0";
const DISTRIBUTIONS: [&str; 4] = ["uniform", "zipfian", "latest", "hotspot"];
const PROPORTIONS: [&str; 4] = ["readproportion", "updateproportion", "insertproportion", "readmodifywriteproportion"];
const MAX_RECORD_BYTES: u64 = 63 << 20;
/// YCSB divides the proportions by their sum, so they may be given in percent.
const MAX_WEIGHT: f64 = 1e9;

impl YcsbWorkload {
    /// Splits a value of `load.ycsb` into the name or path, and the properties after it.
    pub(in crate::spec) fn split(text: &str) -> (&str, &str) {
        let text = text.trim();
        let first = text.find('=').and_then(|sign| text[..sign].trim_end().rfind(' '));
        first.map_or((text, ""), |space| (text[..space].trim_end(), &text[space..]))
    }

    /// Returns the properties of a built-in workload, whose name may be just its letter.
    pub(in crate::spec) fn built_in(name: &str) -> Option<String> {
        let name = name.to_lowercase().replace(['-', '_', ' '], "");
        let (_, own) =
            BUILT_IN.iter().find(|(full, _)| *full == name || full.strip_prefix("workload") == Some(&name))?;
        Some(format!("{COMMON} {own}").replace(' ', "\n"))
    }

    /// Parses the text of a file, and further properties with spaces between them, which replace the file's.
    pub(in crate::spec) fn parse(file: &str, further: &str) -> Result<Self, String> {
        let further = further.split('=').map(str::trim).collect::<Vec<_>>().join("=").replace(' ', "\n");
        let further = properties::parse(&further).into_iter().map(|property| Property { line: 0, ..property });
        let last: BTreeMap<String, Property> =
            properties::parse(file).into_iter().chain(further).map(|it| (it.name.clone(), it)).insert_all();
        let mut given: Vec<Property> = last.into_values().collect();
        given.shared_sort_by_key(|property| property.line);
        let mut workload =
            Self(RULES.iter().filter_map(|&(name, rule)| Some((name, rule.default()?.into()))).insert_all());
        let mut problems = Vec::new();
        let mut refused = Vec::new();
        for property in &given {
            let Err(problem) = workload.set(property) else { continue };
            if problems.len() == MAX_PROBLEMS {
                return Err(format!("it has more than {MAX_PROBLEMS} problems: {}", numbered(&problems)));
            }
            problems.push(problem);
            refused.push(property.name.as_str());
        }
        problems.extend(workload.conflicts(&refused));
        match problems.len() {
            0 => Ok(workload.without_idle()),
            1 => Err(problems.remove(0)),
            count => Err(format!("it has {count} problems: {}", numbered(&problems))),
        }
    }

    pub(in crate::spec) fn record_bytes(&self) -> u64 {
        (self.number("fieldcount") * self.number("fieldlength")) as u64
    }

    /// Returns the shares of reads, updates, inserts and read-modify-writes.
    pub(in crate::spec) fn shares(&self) -> [f64; 4] {
        let weights = PROPORTIONS.map(|name| self.number(name));
        weights.map(|weight| weight / weights.iter().sum::<f64>())
    }

    pub(in crate::spec) fn keys(&self) -> Keys {
        let count = self.number("recordcount") as u64;
        match self.0["requestdistribution"].as_str() {
            "zipfian" => {
                // YCSB leaves room for twice the inserts that it expects.
                let inserted = 2.0 * self.number("operationcount") * self.number("insertproportion");
                Keys::Scrambled { count, inserted: (inserted as u64).min(MAX_KEYS) }
            }
            "latest" => Keys::Latest { count, exponent: EXPONENT },
            "hotspot" => Keys::Hotspot {
                count,
                hot_keys: self.number("hotspotdatafraction"),
                hot_commands: self.number("hotspotopnfraction"),
            },
            _ => Keys::Uniform { count },
        }
    }

    fn set(&mut self, Property { name, value, .. }: &Property) -> Result<(), String> {
        let has = |known: &str| known == name || known.ends_with('.') && name.starts_with(known);
        let Some(&(known, rule)) = RULES.iter().find(|(known, _)| has(known)) else {
            if name.split_once('.').is_some_and(|(prefix, _)| DRIVERS.contains(&prefix)) {
                return Ok(());
            }
            let meant = nearest(name, RULES.iter().map(|&(known, _)| known));
            let remedy = meant.map_or("leave it out".into(), |meant| format!("did you mean `{meant}`?"));
            return Err(format!("`{}` is not a property of YCSB's core workload; {remedy}", brief(name)));
        };
        let refused = |why: &str| format!("`{name}={}` {why}", brief(value));
        let value = match rule {
            Rule::Count(_, [min, max]) => number(value)
                .filter(|&count| count.fract() == 0.0 && (min as f64..=max as f64).contains(&count))
                .ok_or_else(|| refused(&format!("must be a whole number from {min} to {max}")))?
                .to_string(),
            Rule::Number(_, max) => number(value)
                .filter(|&number| number <= max)
                .ok_or_else(|| refused("must be a share such as 0.5"))?
                .to_string(),
            Rule::Distribution => Some(value.to_lowercase())
                .filter(|name| DISTRIBUTIONS.contains(&name.as_str()))
                .ok_or_else(|| refused(&format!("is not supported; it can be {}", DISTRIBUTIONS.join(", "))))?,
            Rule::Only(only, why) => {
                let word = number(value)
                    .map_or_else(|| value.rsplit('.').next().unwrap_or_default().into(), |it| it.to_string());
                let is_it = only.split('|').any(|spelling| word.eq_ignore_ascii_case(spelling));
                return is_it.then_some(()).ok_or_else(|| refused(&format!("is not supported: {why}")));
            }
            Rule::Refused(remedy) => return Err(refused(&format!("is not supported; {remedy}"))),
            Rule::Idle => return Ok(()),
        };
        self.0.insert(known, value);
        Ok(())
    }

    /// Checks the rules that involve several properties, unless one of these was `refused` already.
    fn conflicts(&self, refused: &[&str]) -> Vec<String> {
        let mut conflicts = Vec::new();
        if self.number("recordcount") == 0.0 && !refused.contains(&"recordcount") {
            conflicts.push("its `recordcount` is missing or 0; set one, such as 1000".into());
        }
        let lacks_proportion = refused.iter().any(|name| name.ends_with("proportion"));
        if PROPORTIONS.iter().all(|name| self.number(name) == 0.0) && !lacks_proportion {
            conflicts.push("all its proportions are 0".into());
        }
        if self.record_bytes() > MAX_RECORD_BYTES {
            conflicts.push(format!("`fieldcount` times `fieldlength` is more than {} MiB", MAX_RECORD_BYTES >> 20));
        }
        conflicts
    }

    /// Drops the properties that have no effect.
    fn without_idle(mut self) -> Self {
        let distribution = self.0["requestdistribution"].clone();
        if distribution != "hotspot" {
            self.0.retain(|name, _| !name.starts_with("hotspot"));
        }
        if distribution != "zipfian" || self.number("insertproportion") == 0.0 {
            self.0.remove("operationcount");
        }
        self
    }

    fn number(&self, name: &str) -> f64 {
        self.0.get(name).and_then(|value| value.parse().ok()).unwrap_or_default()
    }
}

impl fmt::Display for YcsbWorkload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |(name, _): (&str, &str)| {
            let base = Self::parse(&Self::built_in(name)?, "").ok()?;
            let others = RULES.iter().filter_map(|(property, _)| self.0.get_key_value(property));
            let others = others.filter(|&(property, value)| base.0.get(property) != Some(value));
            let others = others.map(|(property, value)| format!("{property}={value}"));
            Some(std::iter::once(name.to_owned()).chain(others).collect::<Vec<_>>())
        };
        f.write_str(&BUILT_IN.into_iter().filter_map(text).min_by_key(Vec::len).unwrap_or_default().join(" "))
    }
}

impl Rule {
    fn default(self) -> Option<&'static str> {
        match self {
            Self::Count(default, _) | Self::Number(default, _) => Some(default),
            Self::Distribution => Some(DISTRIBUTIONS[0]),
            Self::Only(..) | Self::Refused(_) | Self::Idle => None,
        }
    }
}

fn numbered(problems: &[String]) -> String {
    (1..).zip(problems).map(|(number, problem)| format!("({number}) {problem}")).collect::<Vec<_>>().join(" ")
}

/// Parses a number that is not negative.
fn number(text: &str) -> Option<f64> {
    text.replace('_', "").parse().ok().filter(|number: &f64| number.is_finite() && number.is_sign_positive())
}

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Prng;

    use super::*;

    fn named(text: &str) -> Result<YcsbWorkload, String> {
        let (name, further) = YcsbWorkload::split(text);
        YcsbWorkload::parse(&YcsbWorkload::built_in(name).expect(name), further)
    }

    #[test]
    fn the_built_in_workloads_have_the_shares_of_the_paper() {
        let zipfian = Keys::Scrambled { count: 1000, inserted: 0 };
        for (name, shares, keys) in [
            ("workloada", [0.5, 0.5, 0.0, 0.0], zipfian),
            ("B", [0.95, 0.05, 0.0, 0.0], zipfian),
            ("Workload C", [1.0, 0.0, 0.0, 0.0], zipfian),
            ("d", [0.95, 0.0, 0.05, 0.0], Keys::Latest { count: 1000, exponent: 0.99 }),
            ("workloadf", [0.5, 0.0, 0.0, 0.5], zipfian),
        ] {
            let workload = named(name).expect(name);
            assert_eq!((workload.shares(), workload.keys(), workload.record_bytes()), (shares, keys, 1000));
        }
    }

    #[test]
    fn a_file_has_ycsb_s_defaults_and_is_written_as_the_nearest_built_in_workload() {
        let file = "recordcount=7\nworkload=com.yahoo.ycsb.workloads.CoreWorkload\nscanproportion=0.0\nrecordcount=5e3";
        let workload = YcsbWorkload::parse(file, " fieldcount = 1").expect("a workload");
        assert_eq!(workload.to_string(), "workloadb recordcount=5000 fieldcount=1 requestdistribution=uniform");
        assert_eq!(named(&workload.to_string()), Ok(workload));
    }

    #[test]
    fn a_property_that_would_change_the_load_is_refused_by_name() {
        assert!(named("workloade").is_err_and(|why| why.contains("`scanproportion=0.95`")));
        for property in [
            "readallfields=false",
            "fieldlengthdistribution=zipfian",
            "requestdistribution=exponential",
            "workload=site.ycsb.workloads.TimeSeriesWorkload",
            "threadcount=8",
            "readproportion=0,5",
            "recordcount=1.5",
        ] {
            assert!(named(&format!("a {property}")).is_err_and(|why| why.contains(property)), "{property}");
        }
        assert!(named("a readproportoin=1").is_err_and(|why| why.contains("did you mean `readproportion`")));
    }

    #[test]
    fn a_file_of_go_ycsb_is_the_same_workload() {
        let file = "; mine\nworkload=core\nrecordcount=1000 ; few\nkeyprefix=k\netcd.endpoints=a:1\nbatch.size=1";
        assert_eq!(YcsbWorkload::parse(file, ""), named("b requestdistribution=uniform"));
    }

    #[test]
    fn one_error_has_all_problems() {
        let why = YcsbWorkload::parse("threadcount=8\nbatch.size=9\nfieldcont=1", "").expect_err("problems");
        for part in ["4 problems", "threadcount=8", "batch.size=9", "fieldcont", "recordcount"] {
            assert!(why.contains(part), "{why}");
        }
    }

    #[test]
    fn any_text_is_refused_or_reads_back() {
        let values = ["0", "1", "0.25", "7e2", "-0", "nan", "1e300", "hotspot", "latest", "zipfian", "é", "\\", ""];
        let mut prng = Prng::new(1);
        let mut pick = |len: usize| prng.below(len as u64) as usize;
        for _ in 0..1000 {
            let line =
                |_| format!("{}{}{}\n", RULES[pick(12)].0, ["=", " ", ":é"][pick(3)], values[pick(values.len())]);
            let file: String = std::iter::once("recordcount=9\n".into()).chain((0..3).map(line)).collect();
            if let Ok(workload) = YcsbWorkload::parse(&file, "") {
                assert_eq!(named(&workload.to_string()), Ok(workload), "{file}");
            }
        }
    }
}
