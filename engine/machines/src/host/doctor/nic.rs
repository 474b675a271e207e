//! Checks of NICs. They matter only to runs across several hosts: traffic within one machine does not pass them.

use std::process::{Command, Stdio};

use quorumbench_config::sorting::SharedSort;

use super::{Finding, Touches};
use crate::host::{Root, word};

const NET: &str = "/sys/class/net";

pub(super) fn findings(root: &Root) -> Vec<Finding> {
    let nics = nics(root);
    if nics.is_empty() {
        return vec![Finding::unknown("nic", "there is no NIC").touching(Touches::OtherHosts)];
    }
    let of_nic = |nic: &String| [nic_itself(root, nic), interrupts(root, nic)];
    nics.iter().flat_map(of_nic).map(|finding| finding.touching(Touches::OtherHosts)).collect()
}

/// Returns the network interfaces that have a device, which excludes virtual ones.
fn nics(root: &Root) -> Vec<String> {
    let has_device = |name: &String| root.path(&format!("{NET}/{name}/device")).exists();
    root.names(NET).into_iter().filter(|name| word(name).is_some()).filter(has_device).collect()
}

fn nic_itself(root: &Root, nic: &str) -> Finding {
    let check = "nic.queues";
    let queues = root.names(&format!("{NET}/{nic}/queues"));
    let receiving = queues.iter().filter(|queue| queue.starts_with("rx-")).count();
    let speed = root.number::<u64>(&format!("{NET}/{nic}/speed"));
    let speed = speed.map_or_else(String::new, |speed| format!(", {speed} Mbit/s"));
    let what = format!("{nic}: {receiving} receive queues{speed}");
    match (receiving, root.cores().len()) {
        (0, _) => Finding::unknown(check, format!("{nic} does not report its number of queues")),
        (1, cores) if cores > 1 => {
            Finding::note(check, what).costs("one core receives the packets of all others").todo(format!(
                "ethtool -L {nic} combined {cores}, or echo a mask of cores > {NET}/{nic}/queues/rx-0/rps_cpus"
            ))
        }
        _ => Finding::ok(check, what),
    }
}

/// Checks whether all interrupts of a NIC go to the same core.
fn interrupts(root: &Root, nic: &str) -> Finding {
    let check = "nic.interrupts";
    let device = std::fs::read_link(root.path(&format!("{NET}/{nic}/device"))).ok();
    let device = device.and_then(|path| path.file_name()?.to_str().map(str::to_owned));
    let names = [Some(nic.to_owned()), device];
    let text = root.text("/proc/interrupts").unwrap_or_default();
    let is_of_nic = |line: &&str| {
        line.split_whitespace().last().is_some_and(|last| {
            names.iter().flatten().any(|name| {
                last.strip_prefix(name.as_str())
                    .is_some_and(|rest| !rest.starts_with(|c: char| c.is_ascii_alphanumeric()))
            })
        })
    };
    let number = |line: &str| line.split(':').next().and_then(|number| number.trim().parse::<u32>().ok());
    let numbers: Vec<u32> = text.lines().filter(is_of_nic).filter_map(number).collect();
    let cores = |number: &u32| root.word(&format!("/proc/irq/{number}/smp_affinity_list"));
    let mut bound: Vec<String> = numbers.iter().filter_map(cores).collect();
    bound.shared_sort();
    bound.dedup();
    match &bound[..] {
        [] => Finding::unknown(check, format!("{nic}: the kernel does not report which cores handle its interrupts")),
        [one] if numbers.len() > 1 && one.parse::<u32>().is_ok() => {
            Finding::note(check, format!("{nic}: all of its {} interrupts go to core {one}", numbers.len()))
                .costs("every packet interrupts the node on that core")
                .todo(format!(
                    "echo CORES > /proc/irq/{}/smp_affinity_list, and so on, on cores that no node is pinned to",
                    numbers[0]
                ))
        }
        several => Finding::ok(check, format!("{nic}: its interrupts go to cores {}", several.join(" and "))),
    }
}

/// Checks the offloads of all NICs, if `ethtool` is installed.
pub(super) fn offloads(root: &Root) -> Vec<Finding> {
    let check = "nic.offloads";
    let ask = |nic: String| {
        let asked = Command::new("ethtool").args(["-k", &nic]).stdin(Stdio::null()).stderr(Stdio::null()).output();
        let said = asked.ok().filter(|asked| asked.status.success() && root.is_real());
        let finding = match said {
            None => Finding::unknown(check, format!("{nic}: ethtool is not available")),
            Some(said) => judge_offloads(&nic, &String::from_utf8_lossy(&said.stdout)),
        };
        finding.touching(Touches::OtherHosts)
    };
    nics(root).into_iter().map(ask).collect()
}

/// Offloads that let packets pass the kernel in batches.
const OFFLOADS: [&str; 3] = ["tcp-segmentation-offload", "generic-segmentation-offload", "generic-receive-offload"];

fn judge_offloads(nic: &str, said: &str) -> Finding {
    let check = "nic.offloads";
    let is = |name: &str, state: &str| {
        said.lines()
            .any(|line| line.split_once(':').is_some_and(|(key, value)| key == name && value.trim().starts_with(state)))
    };
    let off: Vec<&str> = OFFLOADS.into_iter().filter(|name| is(name, "off")).collect();
    if off.is_empty() && OFFLOADS.iter().any(|name| !is(name, "on")) {
        return Finding::unknown(check, format!("{nic}: ethtool does not report its offloads"));
    }
    if off.is_empty() {
        return Finding::ok(check, format!("{nic}: packets go through the kernel in batches, both ways"));
    }
    Finding::note(check, format!("{nic}: {} are off", off.join(", ")))
        .costs("the kernel handles each packet separately")
        .todo(format!("ethtool -K {nic} tso on gso on gro on"))
}

#[cfg(test)]
mod tests {
    use super::super::Severity;
    use super::*;

    #[test]
    fn offloads_are_read_as_ethtool_writes_them() {
        let all = |gro: &str| {
            format!(
                "Features for eth0:\ntcp-segmentation-offload: on\n\ttx-tcp-segmentation: on\ngeneric-segmentation-offload: on\ngeneric-receive-offload: {gro}\n"
            )
        };
        assert_eq!(judge_offloads("eth0", &all("on")).level, Severity::Ok);
        let off = judge_offloads("eth0", &all("off [fixed]"));
        assert!(off.level == Severity::Note && off.what.contains("generic-receive-offload"), "{off:?}");
        assert_eq!(judge_offloads("eth0", "\u{0}\u{1}:").level, Severity::Unknown);
    }
}
