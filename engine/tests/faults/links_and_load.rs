//! Faults of links, regions and load, and faults as axes, in virtual time.

use quorumbench_config::spec::{FaultKind, Spec};
use quorumbench_harness::results::PointRecord;

use crate::support::story::Story;

const MS: u64 = 1_000_000;
const CLUSTER: &str = "name = 'post-mortem'
cluster = { transport = 'sim', leader = 0 }
load = { rate = 500, arrival = 'constant' }
run = { warmup = '200ms', duration = '3s' }
";
const ZONES: &str = "round_trips=us-east-1a us-east-1b 1ms, us-east-1a us-east-1c 1ms, us-east-1b us-east-1c 1ms";

fn through(faults: &str, set: &[&str]) -> Story {
    Story::of_text(&format!("{CLUSTER}faults = [{faults}]"), set)
}

fn parse(faults: &str, set: &[&str]) -> Spec {
    let set: Vec<String> = set.iter().map(ToString::to_string).collect();
    Spec::parse(&format!("{CLUSTER}faults = [{faults}]"), "x.toml", &set).expect("a valid config")
}

fn gap_ms(point: &PointRecord) -> u64 {
    point.faults[0].gap_ns.expect("the fault began") / MS
}

fn nodes_of(point: &PointRecord, event: &str) -> Vec<u32> {
    point.events.iter().filter(|line| line.kind == event).map(|line| line.node).collect()
}

#[test]
#[ignore = "long unless optimised"]
fn a_cut_in_one_direction_spares_the_other() {
    // Followers that still hear their leader call no election, until it steps down for lack of answers.
    let ends = ["from = 0, to = 'replicas'", "from = 'replicas', to = 0"];
    let [unheard, deaf] =
        ends.map(|ends| through(&format!("{{ at = '1s', kind = 'cut', {ends}, one_way = true }}"), &[]));
    let [unheard, deaf] = [&unheard, &deaf].map(|ran| ran.points[0].faults[0].leader_ns.expect("another leads"));
    assert!(deaf > unheard + 100 * MS, "{unheard} {deaf}");
}

#[test]
fn a_leader_that_is_cut_from_clients_stays_and_serves_nobody() {
    let ran = through("{ at = '1s', kind = 'cut', from = 'leader', to = 'clients', for = '1s' }", &[]);
    assert!(gap_ms(&ran.points[0]) >= 995 && ran.points[0].faults[0].leader_ns.is_none(), "{}", ran.said);
    assert_eq!(ran.points[0].errors, 0);
}

#[test]
fn a_region_is_all_of_its_replicas() {
    let ran = through("{ at = '1s', kind = 'power-off', target = 'us-east-1b', for = '1s' }", &[ZONES, "replicas=5"]);
    assert_eq!(nodes_of(&ran.points[0], "killed"), [1, 4]);
    assert!(gap_ms(&ran.points[0]) < 10 && ran.points[0].faults[0].catch_up_ns.is_some(), "{}", ran.said);
}

#[test]
fn loss_begins_and_ends() {
    let ran = through("{ at = '1s', kind = 'loss', loss = 0.2, for = '500ms' }", &["delay=2ms", "election_timeout=2s"]);
    let point = &ran.points[0];
    assert!(point.response_ns.p50 < 6 * MS && point.response_ns.p99 > 10 * MS, "{:?}", point.response_ns);
    assert!(point.faults[0].p99_back_ns.is_some_and(|back| back >= 400 * MS), "{:?}", point.faults);
}

#[test]
#[ignore = "long unless optimised"]
fn a_burst_and_a_ramp_offer_their_areas() {
    let ran = through("{ at = '1s', kind = 'load', factor = 5, for = '1s', ramp = ['0s', '1s'] }", &[]);
    // Three seconds of 500 commands, and four times as many for a second, or for half of one.
    assert_eq!(["0s", "1s"].map(|ramp| ran.at("fault_ramp", ramp).commands), [3500, 2500]);
    assert!(!ran.said.contains("overloaded"), "{}", ran.said);
}

#[test]
fn a_lull_is_no_outage_and_hides_none() {
    let lull = "{ at = '500ms', kind = 'load', factor = 0.01 }";
    let ran = through(lull, &[]);
    assert!(gap_ms(&ran.points[0]) <= 2 && !ran.answer.to_lowercase().contains("downtime of"), "{}", ran.said);
    let ran = through(&format!("{lull}, {{ at = '1s', kind = 'kill', target = [1, 2] }}"), &[]);
    assert!(ran.points[0].faults[1].gap_ns > Some(1700 * MS), "{}", ran.said);
}

#[test]
fn a_fault_of_several_waits_for_one_that_is_to_restart() {
    let first = "{ at = '500ms', kind = 'kill', target = 1, for = '500ms' }";
    let ran = through(&format!("{first}, {{ at = '600ms', kind = 'kill', target = [0, 1, 2], for = '500ms' }}"), &[]);
    let second = &ran.points[0].faults[1];
    assert_eq!((second.at_ns, nodes_of(&ran.points[0], "killed").len()), (Some((1000 * MS).cast_signed()), 4));
    assert!(second.catch_up_ns.is_some(), "{second:?}");
}

#[test]
#[ignore = "long unless optimised"]
fn the_lag_of_a_cut_is_that_of_the_slowest_replica() {
    for ends in ["from = 0, to = 1", "from = 1, to = 0", "from = 'replicas', to = 1"] {
        let ran = through(&format!("{{ at = '1s', kind = 'cut', {ends}, for = '1s' }}"), &[]);
        assert!(ran.points[0].faults[0].lag_slots >= Some(490), "{ends}: {:?}", ran.points[0].faults);
    }
}

#[test]
fn lists_in_a_fault_are_axes_and_set_makes_them() {
    let extras = |spec: &Spec| -> Vec<u128> {
        let faults = spec.points().into_iter().map(|point| point.faults()[1].kind);
        faults.map(|kind| if let FaultKind::SlowLink { extra } = kind { extra.as_millis() } else { 0 }).collect()
    };
    let faults = "{ at = '1s', kind = 'kill', target = 2 }, { at = '2s', kind = 'slow-link', extra = ['1ms', '2ms'] }";
    assert_eq!(extras(&parse(faults, &[])), [1, 2]);
    for name in ["extra", "faults.extra", "faults.2.extra", "fault2_extra"] {
        assert_eq!(extras(&parse(faults, &[&format!("{name}=[3ms,4ms,5ms]")])), [3, 4, 5], "{name}");
    }
    let ran = through(faults, &[]);
    let [near, far] = ["1ms", "2ms"].map(|extra| ran.at("fault2_extra", extra).response_ns.p99);
    assert!(far > near + MS, "{}", ran.said);
}

#[test]
fn a_case_has_its_own_faults_and_those_of_none() {
    let faults = "{ at = '1s', kind = 'restart', target = 1 }, { case = 'dies', at = '2s', kind = 'kill' },
        { case = 'stalls', at = '2s', kind = 'pause', for = '1s' }";
    let kinds = |set| -> Vec<Vec<FaultKind>> {
        let spec = parse(faults, set);
        spec.points().iter().map(|point| point.faults().iter().map(|fault| fault.kind).collect()).collect()
    };
    assert_eq!(kinds(&[]), [[FaultKind::Restart, FaultKind::Kill], [FaultKind::Restart, FaultKind::Pause]]);
    assert_eq!(kinds(&["case=stalls"]), [[FaultKind::Restart, FaultKind::Pause]]);
}

#[test]
fn a_far_member_that_is_added_gets_its_vote() {
    let links = "links = [{ from = 'replicas', to = 3, delay = '100ms' }]\nfaults = [{ at = '1s', kind = 'add' }]";
    let ran = Story::of_text(&format!("{CLUSTER}{links}"), &["rate=1000"]);
    assert!(ran.points[0].faults[0].change_ns.is_some_and(|change| change > 100 * MS), "{}", ran.said);
}

#[test]
#[ignore = "long"]
fn new_and_old_faults_together_lose_nothing() {
    let faults = "{ at = '300ms', kind = 'loss', loss = 0.05, for = '2s' },
        { at = '500ms', kind = 'cut', from = 'leader', to = [1, 2], one_way = true, for = '700ms' },
        { at = '600ms', kind = 'load', factor = 3, ramp = '200ms', for = '1s' },
        { at = '900ms', kind = 'power-off', target = 'us-east-1b', for = '400ms' },
        { at = '1400ms', kind = 'split', target = 'us-east-1a', for = '500ms' },
        { at = '1600ms', kind = 'slow-disk', target = [2, 3], extra = '5ms', for = '500ms' },
        { at = '2200ms', kind = 'restart', target = [0, 2] }";
    let cluster =
        ["protocol=[raft,multipaxos,zab]", "replicas=5", "clients=5", "cost.sync=500us", "snapshot_slots=200"];
    let reads =
        ["machine=kv", "load.reads=0.5", "preload=off", "mode=[index,log]", "repetitions=3", "duration=5s", ZONES];
    for point in through(faults, &[&cluster[..], &reads].concat()).points {
        assert!(point.checked && point.errors == 0, "{:?}: {:?}", point.axes, point.warnings);
        assert!(point.faults.iter().all(|fault| fault.at_ns.is_some()), "{:?}", point.faults);
    }
}
