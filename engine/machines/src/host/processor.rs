//! Properties of the processor, from the kernel's description of the first core.

use super::Root;

/// Content of `/proc/cpuinfo`; empty if unreadable.
pub(super) struct Processor(String);

impl Processor {
    pub(super) fn read(root: &Root) -> Self {
        Self(root.text("/proc/cpuinfo").unwrap_or_default())
    }

    /// Returns the model name; on 64-bit ARM, which has none there, the numbers of the implementer and the part.
    pub(super) fn name(&self) -> Option<String> {
        if let Some(name) = self.field("model name") {
            return Some(name.to_owned());
        }
        let number = |key: &&str| Some(format!("{key} {}", self.field(key)?));
        let numbers: Vec<String> = ["CPU implementer", "CPU part"].iter().filter_map(number).collect();
        (!numbers.is_empty()).then(|| numbers.join(", "))
    }

    /// Returns the family and model numbers of an x86 processor, because hosts may give several generations the same name.
    pub(super) fn family(&self) -> Option<String> {
        Some(format!("{} model {}", self.field("cpu family")?, self.field("model")?))
    }

    /// Returns true for a virtual processor; `None` if neither the processor nor the firmware tells.
    pub(super) fn is_virtual(&self, root: &Root) -> Option<bool> {
        if let Some(flags) = self.field("flags") {
            return Some(flags.split_whitespace().any(|flag| flag == "hypervisor"));
        }
        let word = |name: &str| root.word(&format!("/sys/class/dmi/id/{name}"));
        let firmware = ["sys_vendor", "product_name"].into_iter().filter_map(word).collect::<Vec<_>>().join(" ");
        let is_named = HYPERVISORS.iter().any(|name| firmware.contains(name)) && !firmware.contains("metal");
        is_named.then_some(true)
    }

    fn field(&self, name: &str) -> Option<&str> {
        let mut fields = self.0.lines().filter_map(|line| line.split_once(':'));
        let (_, value) = fields.find(|(key, _)| key.trim() == name)?;
        Some(value.trim()).filter(|value| !value.is_empty())
    }
}

/// Names of hypervisors and clouds in the firmware of virtual machines.
const HYPERVISORS: [&str; 8] = [
    "KVM",
    "QEMU",
    "VMware",
    "Virtual Machine",
    "Google Compute Engine",
    "Amazon EC2",
    "OpenStack",
    "Alibaba Cloud ECS",
];

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn processor(cpuinfo: &str) -> Processor {
        Processor(cpuinfo.to_owned())
    }

    #[test]
    fn two_designs_of_64_bit_arm_are_two_processors() {
        let of =
            |part: &str| processor(&format!("processor\t: 0\nCPU implementer\t: 0x41\nCPU part\t: {part}\n")).name();
        assert_eq!(of("0xd0c").as_deref(), Some("CPU implementer 0x41, CPU part 0xd0c"));
        assert_ne!(of("0xd0c"), of("0xd4f"));
        assert_eq!(processor("").name(), None);
    }

    #[test]
    fn two_generations_of_one_name_are_two_processors() {
        let of = |family: u8, model: u8| {
            processor(&format!("cpu family\t: {family}\nmodel\t\t: {model}\nmodel name\t: AMD EPYC\nflags\t: sse2\n"))
        };
        assert_eq!((of(23, 49).name(), of(23, 49).family()), (Some("AMD EPYC".into()), Some("23 model 49".into())));
        assert_ne!(of(23, 49).family(), of(25, 1).family());
    }

    #[test]
    fn firmware_tells_virtual_arm_from_metal() {
        let folder = tempfile::tempdir().expect("a folder");
        let dmi = folder.path().join("sys/class/dmi/id");
        fs::create_dir_all(&dmi).expect("a folder");
        fs::write(dmi.join("sys_vendor"), "Amazon EC2\n").expect("written");
        let root = Root::at(folder.path());
        for (product, expected) in [("m7g.large\n", Some(true)), ("m7g.metal\n", None)] {
            fs::write(dmi.join("product_name"), product).expect("written");
            assert_eq!(processor("Features\t: fp asimd\n").is_virtual(&root), expected, "{product}");
        }
        assert_eq!(processor("flags\t: sse2 hypervisor\n").is_virtual(&root), Some(true));
    }
}
