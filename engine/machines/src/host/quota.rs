//! CPU quota of this process's control groups.

use std::path::Path;

use serde_json::{Value as Json, json};

use super::Root;

/// Returns the quota for a manifest: a number of cores, `none`, or null where the kernel does not tell.
pub(super) fn described(root: &Root) -> Json {
    match quota_cores(root) {
        Some(cores) => json!(cores),
        None if root.names("/sys/fs/cgroup").is_empty() => Json::Null,
        None => json!("none"),
    }
}

/// Returns the quota of this process in cores; `None` without a limit.
pub fn quota_cores(root: &Root) -> Option<f64> {
    let of_group = |(version, folder): (u8, String)| {
        let (quota, period) = if version == 2 {
            let text = root.text(&format!("{folder}/cpu.max"))?;
            let (quota, period) = text.split_once(' ')?;
            (quota.parse::<f64>().ok()?, period.parse::<f64>().ok()?)
        } else {
            let number = |name: &str| root.number::<f64>(&format!("{folder}/{name}"));
            (number("cpu.cfs_quota_us")?, number("cpu.cfs_period_us")?)
        };
        (quota > 0.0 && period > 0.0).then(|| quota / period).filter(|cores| cores.is_finite())
    };
    groups(root, "cpu").into_iter().filter_map(of_group).reduce(f64::min)
}

/// Returns the throttled time of the control group that throttled this process most.
pub fn throttled_us(root: &Root) -> Option<u64> {
    let of_group = |(version, folder): (u8, String)| {
        let text = root.text(&format!("{folder}/cpu.stat"))?;
        let (key, in_us) = if version == 2 { ("throttled_usec ", 1) } else { ("throttled_time ", 1000) };
        let value: u64 = text.lines().find_map(|line| line.strip_prefix(key)?.trim().parse().ok())?;
        Some(value / in_us)
    };
    groups(root, "cpu").into_iter().filter_map(of_group).max()
}

/// Returns the folders of the control groups that limit this process's use of a controller (`cpu`, `memory`), from
/// its own upwards, each with its version of cgroups.
pub fn groups(root: &Root, controller: &str) -> Vec<(u8, String)> {
    let text = root.text("/proc/self/cgroup").unwrap_or_default();
    let mut folders = Vec::new();
    for line in text.lines() {
        let mut parts = line.splitn(3, ':').skip(1);
        let (Some(controllers), Some(path)) = (parts.next(), parts.next()) else { continue };
        let (version, mounts) = match controllers {
            "" => (2, ["", "/unified"].map(str::to_owned)),
            some if some.split(',').any(|each| each == controller) => {
                (1, [controller, some].map(|name| format!("/{name}")))
            }
            _ => continue,
        };
        for above in Path::new(path).ancestors() {
            let above = above.to_string_lossy();
            folders.extend(
                mounts.iter().map(|mount| (version, format!("/sys/fs/cgroup{mount}{}", above.trim_end_matches('/')))),
            );
        }
    }
    folders
}
