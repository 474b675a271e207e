//! Option `--hosts` of the commands that measure: connects to the hosts, and picks the points that can run there.

use clap::Args;
use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::{Placement, Point, Run, Spec, TransportName};
use quorumbench_config::text::console::{CommandError, note, print};
use quorumbench_harness::cluster;
use quorumbench_machines::host::doctor::cli::DoctorArgs;
use quorumbench_machines::remote::{self, Connected, HostList};
use quorumbench_systems::try_hosts;
use serde_json::Value as Json;

const TESTING_LINKS: &str = "testing the links between the hosts";

/// Option `--hosts`.
#[derive(Debug, Args)]
pub(crate) struct HostsArgs {
    /// Runs the nodes on these hosts: names for ssh, such as `a,b,n[1-4]`; `slurm` for those of a job; or a TOML file
    /// with more settings. `here` is this machine
    #[arg(long, value_name = "LIST", value_parser = HostList::parse)]
    hosts: Option<HostList>,
}

impl HostsArgs {
    pub(crate) fn list(&self) -> Option<&HostList> {
        self.hosts.as_ref()
    }

    /// Puts `cluster.placement=hosts` before the overrides, so that one which contradicts it wins and can be refused.
    pub(crate) fn and(&self, overrides: &[String]) -> Vec<String> {
        let placement = self.hosts.is_some().then(|| "cluster.placement=hosts".to_owned());
        placement.into_iter().chain(overrides.iter().cloned()).collect()
    }

    /// Leaves out the points that cannot run over several hosts, with a note about them. Fails if none is left.
    pub(crate) fn fitting(&self, spec: Spec) -> Result<(Spec, Option<String>), String> {
        if self.hosts.is_none() {
            return Ok((spec, None));
        }
        let points = spec.points();
        let (fit, unfit): (Vec<usize>, Vec<usize>) = (0..points.len()).partition(|&index| points[index].fits_hosts());
        if unfit.is_empty() {
            return Ok((spec, None));
        }
        let mut reasons: Vec<String> = unfit.iter().map(|&index| obstacle(&points[index])).collect();
        reasons.shared_sort();
        reasons.dedup();
        let (name, reasons) = (spec.name(), reasons.join(" and "));
        if fit.is_empty() {
            return Err(format!("--hosts: no point of {name} can run over several hosts, because of {reasons}"));
        }
        let note = format!(
            "{} of {} points of {name} are left out, because hosts cannot have {reasons}",
            unfit.len(),
            points.len()
        );
        Ok((spec.only(&fit), Some(note)))
    }

    /// Checks that a config runs over hosts if the option names some, and on this machine otherwise.
    pub(crate) fn check_placement(&self, spec: &Spec) -> Result<(), String> {
        let is_there = |point: &Point| point.cluster.placement == Placement::Hosts && point.fits_hosts();
        let why = match (self.hosts.is_some(), spec.points().iter().any(is_there)) {
            (true, false) => "is not \"hosts\": leave out --hosts, or that setting",
            (false, true) => "is \"hosts\": name them with --hosts",
            _ => return Ok(()),
        };
        Err(format!("`cluster.placement` of {} {why}", spec.name()))
    }

    /// Says for each point of one of the configs where its nodes run; empty without the option.
    pub(super) fn placement_texts(&self, spec: &Spec, all: &[Spec]) -> Vec<String> {
        self.hosts.iter().flat_map(|list| list.placement_texts(&spec.points(), &compared(all))).collect()
    }

    /// Connects to the hosts, gives them their roles, tries every link between them that a point of the configs needs, and
    /// tells of them unless `quiet`. A run that is resumed passes its `manifest`, and keeps the roles that it had. The
    /// connection lasts until the returned value is dropped.
    pub(crate) fn connect(
        &self,
        specs: &[Spec],
        manifest: Option<&Json>,
        quiet: bool,
    ) -> Result<Option<Connected>, CommandError> {
        let Some(list) = &self.hosts else { return Ok(None) };
        let connected = remote::connect_and_tell(list, quiet)?;
        let all = remote::connected().expect("they are connected");
        if !quiet {
            note(TESTING_LINKS);
        }
        manifest.iter().for_each(|manifest| all.restore_roles(manifest));
        all.assign(&compared(specs));
        let points: Vec<_> = specs.iter().flat_map(Spec::points).collect();
        let (described, others): (Vec<_>, Vec<_>) =
            points.iter().cloned().partition(|point| point.cluster.protocol.description_file().is_some());
        // A description that does not fit the hosts is bad usage, as it is on this machine.
        try_hosts(&described).map_err(CommandError::usage)?;
        try_hosts(&others)?;
        let line = all.overview(&points)?;
        if !quiet {
            note(&line);
        }
        Ok(Some(connected))
    }
}

/// Returns the run of a point, lengthened if the links between its hosts need that.
pub(super) fn run_of(spec: &Spec, point: &Point) -> Run {
    remote::of(point).map_or(spec.run(), |hosts| hosts.fitted(point, spec.run()))
}

/// Replaces `tcp` in the configs by what the connected hosts allow, the same in all points. Returns whether any had it.
pub(crate) fn settle_tcp(specs: &mut [Spec]) -> bool {
    let Some(hosts) = remote::connected().filter(|_| specs.iter().any(Spec::lists_tcp)) else { return false };
    let missing = hosts.missing_rings(&compared(specs));
    for spec in specs.iter_mut().filter(|spec| spec.lists_tcp()) {
        *spec = spec.with_rings(missing.is_none());
    }
    let has_fallback =
        specs.iter().flat_map(Spec::points).any(|point| point.cluster.transport == TransportName::TokioTcp);
    if let Some(why) = missing.filter(|_| has_fallback) {
        note(&format!("note: {why}, and is what `cluster.transport` \"tcp\" is on all hosts"));
    }
    true
}

/// Returns the points that decide the roles of the hosts. Those that `--point` leaves out count too, so that a point runs in
/// the same places however it is started.
fn compared(specs: &[Spec]) -> Vec<Point> {
    specs.iter().flat_map(|spec| spec.whole().points()).filter(Point::fits_hosts).collect()
}

/// Command `quorumbench doctor`: examines this machine, or the hosts of `--hosts` and the links between them.
pub(crate) fn examine(arguments: &DoctorArgs) -> Result<u8, CommandError> {
    let Some(list) = &arguments.hosts else { return Ok(print(&arguments.examine())) };
    let list = HostList::parse(list)?;
    cluster::set_program("/proc/self/exe");
    let _connected = remote::connect_and_tell(&list, false)?;
    let hosts = remote::connected().expect("they are connected");
    let set = [
        "cluster.placement=hosts".to_owned(),
        "cluster.transport=tcp".to_owned(),
        format!("cluster.replicas={}", hosts.for_replicas()),
        format!("cluster.base_port={}", arguments.port),
    ];
    let spec = Spec::parse("name = \"doctor\"", "doctor", &set)?;
    let point = &spec.points()[0];
    let logs = arguments.path.clone().unwrap_or_else(|| hosts.folder(point));
    let mut findings = hosts.examine_with(logs, arguments.quick);
    note(TESTING_LINKS);
    let judgement = hosts.judge(point);
    findings.extend(judgement.findings);
    let code = print(&arguments.shown(&findings, &hosts.description()));
    if judgement.is_blocked {
        return Err(CommandError::failed("a run over these hosts cannot begin: see the findings `hosts.link`"));
    }
    note("The hosts are ready: a run over them can begin.");
    Ok(code)
}

/// Names the setting that keeps a point from running over several hosts.
fn obstacle(point: &Point) -> String {
    let (protocol, transport) = (point.cluster.protocol, point.cluster.transport);
    if point.is_attached() {
        format!("{protocol}.endpoints")
    } else if !protocol.sends_messages() {
        format!("protocol \"{protocol}\"")
    } else if transport.has_sockets() {
        format!("network.emulation \"{}\"", point.network.emulation)
    } else {
        format!("transport \"{transport}\"")
    }
}
