//! Sync times from the output of fio, as text or JSON. Periodic reports are cumulative, so the last one counts.
//!
//! The times are fio's percentiles of syncs, plus the median time of a write if the job had `--direct` or `--sync`. The
//! text output does not record those two flags. Only its syncs are used, and it is refused if its writes took longer
//! than its syncs.

use std::collections::BTreeMap;

use quorumbench_node::settings::SyncTimes;
use quorumbench_node::settings::units::duration_ns;
use serde_json::{Deserializer, Value as Json};

/// Nanoseconds by percent.
type Percentiles = Vec<(f64, u64)>;

/// Returns the times of the one job that synced. The error completes "cannot read FILE: ".
pub(in crate::spec) fn sync_times(text: &str) -> Result<SyncTimes, String> {
    let mut synced = match last_document(text)? {
        Some(document) => of_document(&document)?,
        None => of_text(text)?,
    };
    match synced.len() {
        0 => {
            Err("it has no percentiles of syncs; run fio 3.5 or later with --rw=write --fdatasync=1, or with --sync=1 \
                  --output-format=json"
                .into())
        }
        1 => SyncTimes::measured(synced.remove(0))
            .map_err(|why| format!("{why}; run fio without --percentile_list, and keep its whole output")),
        jobs => Err(format!("it has {jobs} jobs that sync; run one, or add --group_reporting")),
    }
}

/// Returns the last JSON document. Notes and the text output may surround each.
fn last_document(mut text: &str) -> Result<Option<Json>, String> {
    let mut last = None;
    while let Some(start) = if text.trim_start().starts_with('{') { Some(0) } else { text.find("\n{") } {
        let mut documents = Deserializer::from_str(&text[start..]).into_iter::<Json>();
        last = documents.next().transpose().map_err(|error| format!("its JSON is damaged: {error}"))?;
        text = &text[start + documents.byte_offset()..];
    }
    Ok(last)
}

fn of_document(document: &Json) -> Result<Vec<Percentiles>, String> {
    let jobs = document["jobs"].as_array().ok_or("it has no `jobs`, as the output of fio does")?;
    jobs.iter().try_for_each(|job| check_error(job["error"].as_i64()))?;
    Ok(jobs.iter().filter_map(|job| of_job(job, &document["global options"])).collect())
}

fn check_error(code: Option<i64>) -> Result<(), String> {
    match code {
        None | Some(0) => Ok(()),
        Some(code) => Err(format!("fio failed with the error {code}")),
    }
}

/// Returns the syncs of each job in the text output, or in an excerpt of it.
fn of_text(text: &str) -> Result<Vec<Percentiles>, String> {
    // A later report of a process replaces the earlier one.
    let mut reports = BTreeMap::new();
    for (index, report) in text.split("(groupid=").enumerate() {
        let header = report.lines().next().unwrap_or_default();
        check_error(number_after(header, "err="))?;
        reports.insert(number_after(header, "pid=").ok_or(index), report);
    }
    let mut synced = Vec::new();
    for report in reports.values() {
        let writes = report.split_once("write:").and_then(|(_, writes)| writes.split_once("lat percentiles"));
        let write_ns = writes.and_then(|(_, block)| median_ns(of_block(block).ok()?));
        for block in report.split("sync percentiles (").skip(1) {
            let syncs = of_block(block)?;
            if median_ns(syncs.clone()).is_some_and(|sync_ns| write_ns > Some(sync_ns)) {
                return Err("its writes take longer than its syncs, and the text does not say whether they wait for \
                            the disk; run fio with --output-format=json"
                    .into());
            }
            synced.push(syncs);
        }
    }
    Ok(synced)
}

fn number_after(line: &str, label: &str) -> Option<i64> {
    line.split_once(label)?.1.trim_start().split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}

/// Parses a unit and the percentiles after it, such as `(usec): | 50.00th=[ 783], 99.00th=[ 2376]`.
fn of_block(block: &str) -> Result<Percentiles, String> {
    const DAMAGED: &str = "its percentiles do not have the form `99.00th=[ 2376]`; keep the whole output of fio";
    let (unit, entries) = block.trim_start_matches([' ', '(']).split_once("):").ok_or(DAMAGED)?;
    let mut all = Vec::new();
    for entry in entries.split(']') {
        // Each entry but the last ends with a comma.
        if !all.is_empty() && !entry.starts_with(',') {
            break;
        }
        let entry = entry.trim_start_matches(|c: char| c.is_whitespace() || ",|>#".contains(c));
        let (percent, time) = entry.split_once("th=[").ok_or(DAMAGED)?;
        let percent = percent.parse().ok().filter(|percent| (0.0..=100.0).contains(percent)).ok_or(DAMAGED)?;
        all.push((percent, duration_ns(&format!("{}{unit:.8}", time.trim())).map_err(|_| DAMAGED)?));
    }
    all.retain(|&(_, ns)| ns > 0);
    Ok(all)
}

fn median_ns(times: Percentiles) -> Option<u64> {
    SyncTimes::measured(times).ok().map(|times| times.quantile_ns(0.5))
}

/// Returns the syncs of a job. Writes count where they wait for the disk themselves.
fn of_job(job: &Json, global: &Json) -> Option<Percentiles> {
    let is_on = |option: &str| {
        let value = job["job options"].get(option).or(global.get(option)).and_then(Json::as_str);
        value.is_some_and(|value| !["0", "none"].contains(&value))
    };
    let writes = ["clat_ns", "lat_ns"].into_iter().find_map(|name| percentiles(&job["write"][name]));
    let Some(syncs) = percentiles(&job["sync"]["lat_ns"]).or_else(|| percentiles(&job["sync"])) else {
        return writes.filter(|_| is_on("sync"));
    };
    let write_ns = if is_on("sync") || is_on("direct") { writes.and_then(median_ns).unwrap_or(0) } else { 0 };
    Some(syncs.into_iter().map(|(percent, ns)| (percent, ns.saturating_add(write_ns))).collect())
}

fn percentiles(times: &Json) -> Option<Percentiles> {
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

    fn report(pid: u32, write_ns: u32, p99_us: u32) -> String {
        format!(
            "log: (groupid=0, jobs=1): err= 0: pid={pid}: Thu\n  write: IOPS=9\n    clat percentiles (nsec):\n     \
             | 50.00th=[{write_ns}], 99.00th=[{write_ns}]\n    sync percentiles (usec):\n     | 50.00th=[ 1000],\n     \
             | 99.00th=[ {p99_us}]\n  cpu : usr=1%\n"
        )
    }

    #[test]
    fn the_last_periodic_report_counts_in_text_and_in_json() {
        let json = format!("{{\"jobs\": [{{{SYNCS}}}]}}\n");
        let excerpt = "sync percentiles (usec): | 50.00th=[1000], | 99.00th=[7963]".to_owned();
        for text in [json.replace("796", "296") + &json, report(7, 900, 2000) + &report(7, 900, 7963), excerpt] {
            assert_eq!(sync_times(&text).map(|times| times.to_string()).as_deref(), Ok("p50 1ms, p99 7960us"));
        }
    }

    #[test]
    fn an_ambiguous_text_names_the_cause() {
        let one = report(7, 900, 2000);
        for (text, why) in [
            (report(8, 900, 2000) + &one, "--group_reporting"),
            (report(7, 5_000_000, 2000), "--output-format=json"),
            (one.replace("err= 0", "err=28"), "error 28"),
            (one.replace("50.00th=[ 1000],", ""), "--percentile_list"),
            (one.replace("99.00th=[ 2000]", "..."), "whole output"),
        ] {
            assert!(sync_times(&text).expect_err(why).contains(why), "{why}");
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
