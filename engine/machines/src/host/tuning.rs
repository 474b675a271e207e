//! Settings of the machine that an administrator can change between two runs, and that change the figures.

use serde::Serialize;

use super::root::{Root, chosen, word};

/// Settings that affect measurements. Unknown ones are absent, and so do not count as a difference between machines.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub struct Tuning {
    /// True if cores may exceed their base clock for a while.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub turbo: Option<bool>,
    /// True if hardware threads share cores.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub smt: Option<bool>,
    /// Cores excluded from the scheduler's balancing; empty if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub isolated_cores: Option<String>,
    /// Policy for transparent huge pages: `always`, `madvise` or `never`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transparent_hugepages: Option<String>,
    /// Exit latency of the deepest enabled idle state, in microseconds, from the kernel's table.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idle_exit_us: Option<u64>,
    /// Upper limit of the exit latency, in microseconds, as requested by processes that hold `/dev/cpu_dma_latency`
    /// open. The default is 2,000 seconds; absent where only root may read it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idle_limit_us: Option<u32>,
    /// Hardware vulnerabilities that the kernel mitigates, and those that stay open.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mitigations: Option<String>,
}

/// Device through which processes limit the exit latency of idle states.
pub(crate) const DMA_LATENCY: &str = "/dev/cpu_dma_latency";

impl Tuning {
    /// Reads the current settings.
    pub fn read(root: &Root) -> Self {
        Self {
            turbo: turbo(root),
            smt: flag(root, "/sys/devices/system/cpu/smt/active"),
            isolated_cores: isolated(root),
            transparent_hugepages: root
                .text("/sys/kernel/mm/transparent_hugepage/enabled")
                .and_then(|text| chosen(&text)),
            idle_exit_us: idle_exit_us(root),
            idle_limit_us: idle_limit_us(root),
            mitigations: mitigations(root),
        }
    }
}

fn flag(root: &Root, path: &str) -> Option<bool> {
    root.number::<u8>(path).filter(|&value| value < 2).map(|value| value == 1)
}

fn turbo(root: &Root) -> Option<bool> {
    let forbidden = flag(root, "/sys/devices/system/cpu/intel_pstate/no_turbo").map(|forbidden| !forbidden);
    forbidden.or_else(|| flag(root, "/sys/devices/system/cpu/cpufreq/boost"))
}

/// Returns the isolated cores in the kernel's notation, such as `2-3,6`.
fn isolated(root: &Root) -> Option<String> {
    let list = root.text("/sys/devices/system/cpu/isolated")?;
    // Newer kernels print `(null)` for an empty list.
    let list = if list == "(null)" { String::new() } else { list };
    let plain = list.len() < 120 && list.chars().all(|c| c.is_ascii_digit() || ",-".contains(c));
    plain.then_some(list)
}

/// Returns the highest exit latency of the first core's idle states; the others have the same states.
fn idle_exit_us(root: &Root) -> Option<u64> {
    let folder = "/sys/devices/system/cpu/cpu0/cpuidle";
    let enabled = |state: &String| root.number::<u8>(&format!("{folder}/{state}/disable")) != Some(1);
    let states = root.names(folder).into_iter().filter(enabled);
    states.filter_map(|state| root.number(&format!("{folder}/{state}/latency"))).max()
}

fn idle_limit_us(root: &Root) -> Option<u32> {
    let bytes: [u8; 4] = root.bytes(DMA_LATENCY)?.try_into().ok()?;
    u32::try_from(i32::from_ne_bytes(bytes)).ok()
}

fn mitigations(root: &Root) -> Option<String> {
    let folder = "/sys/devices/system/cpu/vulnerabilities";
    let (mut mitigated, mut vulnerable) = (Vec::new(), Vec::new());
    for name in root.names(folder).into_iter().filter_map(|name| word(&name)) {
        match root.text(&format!("{folder}/{name}")) {
            Some(text) if text.starts_with("Mitigation") => mitigated.push(name),
            Some(text) if text.starts_with("Vulnerable") => vulnerable.push(name),
            _ => {}
        }
    }
    let list = |what: &str, names: &[String]| (!names.is_empty()).then(|| format!("{what}: {}", names.join(" ")));
    let parts: Vec<_> = [list("mitigated", &mitigated), list("open", &vulnerable)].into_iter().flatten().collect();
    (!parts.is_empty()).then(|| parts.join("; "))
}
