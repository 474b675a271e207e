//! Checks of the machine around a run: findings before it, counters during it, and measurements that the run makes anyway.

use std::path::Path;

use quorumbench_config::spec::Point;
use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::cli;
use super::cpu;
use super::disk;
use super::finding::Touches;
use super::{Counts, Deltas, Finding, Severity, examine};
use crate::host::disk::Disk;
use crate::host::{Root, at_home};

/// Observes the machine from the start of a run to its end.
#[derive(Debug)]
pub struct Watch {
    root: Root,
    findings: Vec<Finding>,
    /// Findings from before the run was resumed.
    earlier: Vec<Finding>,
    /// Counters when the watch began; `None` if the run is on other hosts.
    before: Option<Counts>,
}

impl Watch {
    /// Runs the quick checks and begins to count. Logs are in `folder`, unless a point names another one. Slow checks
    /// are left out: the run itself will try what it needs.
    pub fn begin(points: &[Point], folder: &Path) -> Self {
        let root = Root::default();
        let logs = points.iter().find_map(|point| point.storage.path.as_deref()).unwrap_or(folder);
        Self { before: Some(Counts::read(&root)), ..Self::elsewhere(examine(&root, &at_home(logs))) }
    }

    /// Begins with findings from other hosts, which count for themselves.
    pub fn elsewhere(findings: Vec<Finding>) -> Self {
        Self { findings, earlier: Vec::new(), before: None, root: Root::default() }
    }

    /// Adds findings that were made elsewhere meanwhile.
    pub fn add(&mut self, findings: Vec<Finding>) {
        self.findings.extend(findings);
    }

    /// Keeps the findings in the manifest of a resumed run.
    pub fn resume(&mut self, manifest: &Json) {
        self.earlier = findings_of(manifest);
    }

    /// Returns the findings so far, for the manifest.
    pub fn findings(&self) -> Json {
        json!({ "findings": self.findings })
    }

    /// Returns a line for each finding that affects any of `points`.
    pub fn lines(&self, points: &[Point]) -> Vec<String> {
        // A run on this machine has a note of its own about the congestion control.
        let is_noted = |finding: &Finding| self.before.is_some() && finding.touches == Touches::Bbr;
        cli::lines(of_concern(&self.findings, points).filter(|finding| !is_noted(finding)))
    }

    /// Ends the observation. Returns all findings and counter changes for the manifest, among them findings from the
    /// run's own measurements; and for people, a line for each event that casts doubt on `points`.
    pub fn end<'a>(
        mut self,
        points: &[Point],
        disks: impl Iterator<Item = &'a Disk>,
        round_trips_ns: impl Iterator<Item = f64>,
    ) -> (Json, Vec<String>) {
        self.findings.extend(disks.flat_map(disk::judge));
        self.findings.extend(round_trips_ns.reduce(f64::max).map(cpu::distance));
        let deltas = self.before.as_ref().map(|before| Deltas::between(before, &Counts::read(&self.root)));
        self.findings.extend(deltas.iter().flat_map(Deltas::findings));
        self.earlier.retain(|finding| !self.findings.contains(finding));
        self.findings.append(&mut self.earlier);
        (json!({ "findings": self.findings, "deltas": deltas }), doubts(&self.findings, points))
    }
}

/// Reads the findings from a manifest.
pub fn findings_of(manifest: &Json) -> Vec<Finding> {
    Vec::deserialize(&manifest["doctor"]["findings"]).unwrap_or_default()
}

/// Returns a line for each event during a run that casts doubt on `points`.
pub fn doubts(findings: &[Finding], points: &[Point]) -> Vec<String> {
    cli::lines(of_concern(findings, points).filter(|finding| finding.check.starts_with("during.")))
}

fn of_concern<'a>(findings: &'a [Finding], points: &[Point]) -> impl Iterator<Item = &'a Finding> {
    let concerned = |finding: &&Finding| points.iter().any(|point| finding.touches.concerns(point));
    findings.iter().filter(|finding| finding.level == Severity::Warn).filter(concerned).collect::<Vec<_>>().into_iter()
}

#[cfg(test)]
mod tests {
    use quorumbench_config::spec::Spec;

    use super::*;

    #[test]
    fn disturbances_are_reported_to_the_runs_they_affect() {
        let folder = tempfile::tempdir().expect("a folder");
        let write = |stat: &str, snmp: &str| {
            std::fs::create_dir_all(folder.path().join("proc/net")).expect("a folder");
            std::fs::write(folder.path().join("proc/stat"), stat).expect("written");
            std::fs::write(folder.path().join("proc/net/snmp"), snmp).expect("written");
        };
        let points = |transport: &str| {
            let text = format!("name = 'x'\ncluster.transport = '{transport}'");
            Spec::parse(&text, "x.toml", &[]).expect("a config").points()
        };
        let root = Root::at(folder.path());
        for (transport, expected) in [("mem", vec!["steal"]), ("uring", vec!["steal", "retransmits"]), ("sim", vec![])]
        {
            write("cpu  0 0 0 0 0 0 0 0", "Tcp: OutSegs RetransSegs InErrs\nTcp: 0 0 0\n");
            let before = Counts::read(&root);
            let watch = Watch { before: Some(before), findings: Vec::new(), earlier: Vec::new(), root: root.clone() };
            write("cpu  50 0 0 0 0 0 0 50", "Tcp: OutSegs RetransSegs InErrs\nTcp: 1000 100 0\n");
            let (document, doubts) = watch.end(&points(transport), [].into_iter(), [64.0, 300.0].into_iter());
            let checks: Vec<_> =
                doubts.iter().filter_map(|line| line.strip_prefix("during.")?.split(':').next()).collect();
            assert_eq!(checks, expected, "{transport}");
            assert_eq!(document["deltas"]["steal_share"], 0.5);
            let all: Vec<Finding> = serde_json::from_value(document["findings"].clone()).expect("findings");
            let checks: Vec<_> = all.iter().map(|finding| (finding.check.as_str(), finding.level)).collect();
            assert!(checks.contains(&("cpu.distance", Severity::Warn)), "the worst of its cores: {checks:?}");
            assert!(checks.contains(&("during.retransmits", Severity::Warn)), "the manifest has all: {checks:?}");
        }
    }
}
