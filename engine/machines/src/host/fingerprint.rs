//! Fingerprint of the host and the build: figures compare only between equal ones.

use std::collections::BTreeMap;
use std::num::NonZeroU8;

use quorumbench_config::sorting::{InsertAll, SharedSort};
use quorumbench_config::text::{json_text, time_text};
use serde::Deserialize as _;
use serde_json::{Value as Json, json};

/// Properties in a manifest that must be equal, as JSON pointers (RFC 6901). The host's name is not among them: cloud
/// machines of one kind are alike, and a container has a new name each time.
const FINGERPRINT: [&str; 24] = [
    "/host/hosts",
    "/host/roles",
    "/host/processors",
    "/host/round_trips_ns",
    "/host/cpu",
    "/host/cpu_family",
    "/host/cores",
    "/host/cpu_quota",
    "/host/memory_kib",
    "/host/machine",
    "/host/kernel",
    "/host/virtual_machine",
    "/host/governor",
    "/host/clocksource",
    "/host/tcp_congestion",
    "/host/tuning/turbo",
    "/host/tuning/smt",
    "/host/tuning/isolated_cores",
    "/host/tuning/transparent_hugepages",
    "/host/tuning/idle_exit_us",
    "/host/tuning/idle_limit_us",
    "/host/tuning/mitigations",
    "/host/build/profile",
    "/host/build/cargo_profile",
];

/// Property with the build's Cargo profile. Unlike the machine, it also changes counts of instructions.
pub const CARGO_PROFILE: &str = "cargo_profile";
/// Property that changes with system updates.
pub const KERNEL: &str = "kernel";
/// Property that varies a little between boots, because the kernel reserves more or less memory.
const MEMORY: &str = "memory_kib";
/// Share of the memory by which equal machines may differ.
const MEMORY_TOLERANCE: f64 = 0.05;
/// Properties of several hosts that depend on the run: its roles for them, their processors in that order if they differ, and
/// the round trips between them, by the hosts' numbers.
const ROLES: &str = "roles";
const PROCESSORS: &str = "processors";
const ROUND_TRIPS: &str = "round_trips_ns";
/// Share by which round trips of one network may differ, and the time that waking a thread may add to that.
const ROUND_TRIP_TOLERANCE: f64 = 0.15;
const ROUND_TRIP_NOISE_NS: f64 = 200e3;

/// Reads a run's fingerprint from its manifest: properties by name, without unknown ones.
pub fn fingerprint_of(manifest: &Json) -> BTreeMap<String, String> {
    let found = |pointer: &&str| {
        let value = manifest.pointer(pointer).filter(|value| !value.is_null())?;
        Some((pointer.rsplit('/').next()?.to_owned(), json_text(value)))
    };
    FINGERPRINT.iter().filter_map(found).insert_all()
}

/// Returns a hash of twelve digits: 64-bit FNV-1a (draft-eastlake-fnv) of the properties' lines, truncated. It leaves
/// out the memory, which changes with each boot, and what depends on the run.
pub fn fingerprint_hash(fingerprint: &BTreeMap<String, String>) -> String {
    let lasting =
        fingerprint.iter().filter(|(name, _)| ![MEMORY, ROLES, PROCESSORS, ROUND_TRIPS].contains(&name.as_str()));
    let lines = lasting.map(|(name, value)| format!("{name}={value}\n"));
    let bytes = lines.collect::<String>().into_bytes();
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
    format!("{:012x}", bytes.iter().fold(0xcbf2_9ce4_8422_2325, step) >> 16)
}

/// Returns the properties in which two fingerprints differ, with both values. A property that only one has is not
/// compared, because the other's version may not have read it. The kernel's patch level may differ too.
pub fn differences(one: &BTreeMap<String, String>, other: &BTreeMap<String, String>) -> Vec<(String, [String; 2])> {
    let both = one.iter().filter_map(|(name, own)| Some((name, [own, other.get(name)?])));
    let difference = |(name, [own, theirs]): (&String, [&String; 2])| {
        let is_alike = match name.as_str() {
            ROUND_TRIPS => return other_round_trip(own, theirs),
            MEMORY => are_alike(own, theirs, |memory| memory.parse::<u64>().ok(), is_near),
            KERNEL => are_alike(own, theirs, release, |one, other| release(one) == release(other)),
            _ => own == theirs,
        };
        (!is_alike).then(|| (name.clone(), [own.clone(), theirs.clone()]))
    };
    both.filter_map(difference).collect()
}

/// Compares the values of a property host by host, in the order of `rank`. A single value stands for all hosts.
fn are_alike<'a, R: Ord>(
    one: &'a str,
    other: &'a str,
    rank: fn(&'a str) -> R,
    is_alike: fn(&str, &str) -> bool,
) -> bool {
    let [one, other] = [one, other].map(|text| {
        let mut values = of_each_host(text).unwrap_or_else(|| vec![text]);
        values.shared_sort_by_key(|value| rank(value));
        values
    });
    let pairs = one.iter().cycle().zip(other.iter().cycle());
    pairs.take(one.len().max(other.len())).all(|(one, other)| is_alike(one, other))
}

/// Reads the values of hosts that differ, such as `2 x 16000000, 1 x 16000008`; `None` for a single value.
fn of_each_host(text: &str) -> Option<Vec<&str>> {
    let mut values = Vec::new();
    for counted in text.split(", ") {
        let (count, value) = counted.split_once(" x ")?;
        values.extend(std::iter::repeat_n(value, count.parse::<NonZeroU8>().ok()?.get().into()));
    }
    Some(values)
}

/// Returns the round trip that differs most, among the links that both runs have tried, if it is beyond the tolerance.
fn other_round_trip(one: &str, other: &str) -> Option<(String, [String; 2])> {
    let [one, other] = [one, other].map(|text| serde_json::from_str::<BTreeMap<String, f64>>(text).unwrap_or_default());
    let both = one.iter().filter_map(|(hosts, &own)| Some((hosts, [own, *other.get(hosts)?])));
    let excess =
        |[own, theirs]: [f64; 2]| (own - theirs).abs() - ROUND_TRIP_NOISE_NS - ROUND_TRIP_TOLERANCE * own.min(theirs);
    let (hosts, times) = both.max_by(|(_, one), (_, other)| excess(*one).total_cmp(&excess(*other)))?;
    let name = format!("round trip between hosts {}", hosts.replace('-', " and "));
    (excess(times) > 0.0).then(|| (name, times.map(time_text)))
}

/// Returns a kernel's version without its patch level, and its flavour.
/// For `Linux 6.8.0-1031-azure`, these are `Linux 6.8` and `azure`.
fn release(kernel: &str) -> (&str, &str) {
    let end = kernel.match_indices('.').nth(1).map_or(kernel.len(), |(at, _)| at);
    let flavour = kernel.rsplit('-').next().filter(|last| last.starts_with(|c: char| c.is_ascii_lowercase()));
    (&kernel[..end], flavour.unwrap_or_default())
}

fn is_near(one: &str, other: &str) -> bool {
    if one == other {
        return true;
    }
    let [Ok(one), Ok(other)] = [one, other].map(str::parse::<f64>) else { return false };
    (one - other).abs() <= MEMORY_TOLERANCE * one.max(other)
}

/// Returns a line for each property in which a host or its build differs from a manifest.
pub fn differences_to(manifest: &Json, host: &Json) -> Vec<String> {
    let identity = |manifest: &Json| {
        let build = |name: &&str| Some(((*name).to_owned(), json_text(manifest.pointer("/host/build")?.get(*name)?)));
        fingerprint_of(manifest).into_iter().chain(["commit", "version"].iter().filter_map(build)).insert_all()
    };
    let mut found = differences(&identity(manifest), &identity(&json!({ "host": host })));
    found.extend(other_order(&manifest["host"], host));
    found.iter().map(|(name, [then, now])| format!("{name}: {then}, and now {now}")).collect()
}

/// Returns both orders of the hosts if one of them has another place now. A host may be replaced by one that is alike, as in
/// the next job of a scheduler.
fn other_order(then: &Json, now: &Json) -> Option<(String, [String; 2])> {
    let [then, now] = [then, now].map(|host| Vec::<String>::deserialize(&host["names"]).unwrap_or_default());
    let has_moved = then.iter().zip(&now).any(|(before, name)| name != before && then.contains(name));
    has_moved.then(|| ("order of hosts".to_owned(), [then.join(" "), now.join(" ")]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fingerprint(memory: u64, governor: Option<&str>) -> BTreeMap<String, String> {
        fingerprint_of(&json!({"host": {"cpu": "AMD EPYC", "memory_kib": memory, "governor": governor}}))
    }

    #[test]
    fn a_patch_makes_no_other_kernel() {
        let kernel = |name: &str| fingerprint_of(&json!({"host": {"kernel": name}}));
        let before = kernel("Linux 6.8.0-1030-azure");
        assert_eq!(differences(&before, &kernel("Linux 6.8.0-1031-azure")), []);
        for other in ["Linux 6.11.0-1030-azure", "Linux 6.8.0-1030-realtime"] {
            assert_eq!(differences(&before, &kernel(other)).len(), 1, "{other}");
        }
    }

    fn differing(one: &Json, other: &Json) -> Vec<String> {
        differences_to(&json!({ "host": one }), other)
    }

    #[test]
    fn a_reboot_or_a_patch_makes_no_other_hosts() {
        let hosts = |memory: &str, kernel: &str| json!({"memory_kib": memory, "kernel": kernel});
        let before = hosts("2 x 16000000, 2 x 16000008", "3 x Linux 6.8.0-10-azure, 1 x Linux 6.8.0-9-azure");
        for memory in ["2 x 16000056, 2 x 16000064", "1 x 15999992, 3 x 16000064", "16000056"] {
            assert_eq!(differing(&before, &hosts(memory, "Linux 6.8.0-11-azure")), [""; 0], "{memory}");
        }
        let other = hosts("3 x 16000000, 1 x 8000000", "1 x Linux 6.11.0-1-azure, 3 x Linux 6.8.0-10-azure");
        assert_eq!(differing(&before, &other).len(), 2);
        let unequal = |memory| hosts(memory, "Linux 6.8.0");
        assert_eq!(differing(&unequal("1 x 10000008, 1 x 20000000"), &unequal("1 x 20000000, 1 x 9999992")), [""; 0]);
    }

    #[test]
    fn hosts_with_other_round_trips_are_other_machines() {
        let apart = |ns: u64| json!({"round_trips_ns": {"1-2": 30_000, "1-3": ns}});
        assert_eq!(differing(&apart(30_000), &apart(150_000)), [""; 0]);
        assert_eq!(differing(&apart(22_000_000), &apart(23_500_000)), [""; 0]);
        let found = differing(&apart(30_000), &apart(22_000_000));
        assert_eq!(found, ["round trip between hosts 1 and 3: 30.0 us, and now 22.0 ms"]);
        let hash = |ns| fingerprint_hash(&fingerprint_of(&json!({ "host": apart(ns) })));
        assert_eq!(hash(30_000), hash(31_000));
    }

    #[test]
    fn a_host_may_be_replaced_but_not_moved() {
        let named = |names: [&str; 3]| json!({ "names": names });
        assert_eq!(differing(&named(["a", "b", "c"]), &named(["a", "d", "c"])), [""; 0]);
        let found = differing(&named(["a", "b", "c"]), &named(["c", "b", "a"]));
        assert_eq!(found, ["order of hosts: a b c, and now c b a"]);
    }

    #[test]
    fn a_reboot_makes_no_other_machine() {
        let before = fingerprint(24_683_768, None);
        let after = fingerprint(24_683_712, Some("performance"));
        assert_eq!(differences(&before, &after), []);
        let quiet = fingerprint(24_683_712, None);
        assert_eq!(fingerprint_hash(&before), fingerprint_hash(&quiet));

        let half = fingerprint(12_341_884, None);
        let expected = ["24683768", "12341884"].map(str::to_owned);
        assert_eq!(differences(&before, &half), [("memory_kib".to_owned(), expected)]);
    }
}
