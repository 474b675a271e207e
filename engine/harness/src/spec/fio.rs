//! Sync times from the output of `fio --output-format=json`.

use quorumbench_node::settings::SyncTimes;
use serde_json::{Deserializer, Value as Json};

/// Returns the times of the one job that synced. The error completes "cannot read FILE: ".
pub(super) fn sync_times(text: &str) -> Result<SyncTimes, String> {
    // Notes may come before the document, and the normal output after it.
    let start = if text.trim_start().starts_with('{') { Some(0) } else { text.find("\n{") };
    let start = start.ok_or("it is not JSON; run fio with --output-format=json")?;
    let document = Deserializer::from_str(&text[start..]).into_iter::<Json>().next().unwrap_or(Ok(Json::Null));
    let document = document.map_err(|error| format!("its JSON is damaged: {error}"))?;
    let jobs = document["jobs"].as_array().ok_or("it has no `jobs`, as the output of fio does")?;
    if let Some(code) = jobs.iter().find_map(|job| job["error"].as_i64().filter(|&code| code != 0)) {
        return Err(format!("fio failed with the error {code}"));
    }
    let mut synced: Vec<_> = jobs.iter().filter_map(|job| of_job(job, &document["global options"])).collect();
    match synced.len() {
        0 => Err("it has no percentiles of syncs; run fio 3.5 or later with --rw=write --fdatasync=1".into()),
        1 => SyncTimes::measured(synced.remove(0)),
        jobs => Err(format!("it has {jobs} jobs that sync; run one, or add --group_reporting")),
    }
}

/// Returns nanoseconds by percent. Writes count where they wait for the disk themselves.
fn of_job(job: &Json, global: &Json) -> Option<Vec<(f64, u64)>> {
    let is_on = |option: &str| {
        let value = job["job options"].get(option).or(global.get(option)).and_then(Json::as_str);
        value.is_some_and(|value| !["0", "none"].contains(&value))
    };
    let writes = ["clat_ns", "lat_ns"].into_iter().find_map(|name| percentiles(&job["write"][name]));
    let Some(syncs) = percentiles(&job["sync"]["lat_ns"]).or_else(|| percentiles(&job["sync"])) else {
        return writes.filter(|_| is_on("sync"));
    };
    let writes = writes.filter(|_| is_on("sync") || is_on("direct")).and_then(|all| SyncTimes::measured(all).ok());
    let write_ns = writes.map_or(0, |writes| writes.quantile_ns(0.5));
    Some(syncs.into_iter().map(|(percent, ns)| (percent, ns.saturating_add(write_ns))).collect())
}

fn percentiles(times: &Json) -> Option<Vec<(f64, u64)>> {
    let percentile = |(name, ns): (&String, &Json)| {
        let percent = name.parse().ok().filter(|percent| (0.0..=100.0).contains(percent))?;
        Some((percent, ns.as_f64().filter(|&ns| ns >= 1.0)? as u64))
    };
    let all: Vec<_> = times["percentile"].as_object()?.iter().filter_map(percentile).collect();
    (!all.is_empty()).then_some(all)
}

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Prng;

    use super::*;

    const SYNCS: &str = r#""sync": {"lat_ns": {"percentile": {"50.000000": 1003520, "99.000000": 7962624}}}"#;
    const WRITES: &str = r#""write": {"clat_ns": {"percentile": {"50.000000": 200000, "99.000000": 300000}}}"#;

    fn read(job: &str) -> Result<String, String> {
        sync_times(&format!("note: a remark\n{{\"jobs\": [{{{job}}}]}}\nmore text")).map(|times| times.to_string())
    }

    #[test]
    fn writes_count_only_if_they_wait_for_the_disk() {
        assert_eq!(read(&format!("{SYNCS}, {WRITES}")).as_deref(), Ok("p50 1ms, p99 7960us"));
        let direct = format!(r#"{SYNCS}, {WRITES}, "job options": {{"direct": "1"}}"#);
        assert_eq!(read(&direct).as_deref(), Ok("p50 1200us, p99 8160us"));
        let dsync = format!(r#"{WRITES}, "job options": {{"sync": "dsync"}}"#);
        assert_eq!(read(&dsync).as_deref(), Ok("p50 200us, p99 300us"));
    }

    #[test]
    fn an_output_without_the_syncs_of_one_job_names_the_flag() {
        for (result, why) in [
            (read(WRITES), "--fdatasync=1"),
            (read(&format!("{SYNCS}}}, {{{SYNCS}")), "--group_reporting"),
            (read(&format!(r#"{SYNCS}, "error": 28"#)), "error 28"),
            (sync_times("mytest: (g=0): rw=write").map(|_| String::new()), "--output-format=json"),
        ] {
            assert!(result.expect_err(why).contains(why), "{why}");
        }
    }

    #[test]
    fn any_damage_gives_times_that_read_back_or_a_reason() {
        let mut prng = Prng::new(1);
        for _ in 0..5000 {
            let mut job = format!("{SYNCS}, {WRITES}").into_bytes();
            for _ in 0..=prng.below(3) {
                let at = prng.below(job.len() as u64) as usize;
                job[at] = b"0199.e-\"{}"[prng.below(10) as usize];
            }
            if let Ok(text) = read(&String::from_utf8_lossy(&job)) {
                assert_eq!(SyncTimes::parse(&text).map(|times| times.to_string()), Ok(text));
            }
        }
    }
}
