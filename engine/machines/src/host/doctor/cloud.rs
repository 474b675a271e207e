//! Check for cloud instances with limited CPU credits.
//! The instance type is read from the firmware, where not every provider records it.

use super::Finding;
use crate::host::Root;

/// Prefixes of burstable instance types, by vendor: their cores slow down when the credits are used up.
const BURSTABLE: [(&str, &[&str]); 1] = [("Amazon EC2", &["t3.", "t3a.", "t4g."])];

/// Vendor and product of machines whose firmware does not name the instance type, with their burstable types.
const SILENT: [(&str, &str, &str); 2] =
    [("Xen", "HVM domU", "t2 of Amazon EC2"), ("Alibaba Cloud", "Alibaba Cloud ECS", "t5 and t6")];

pub(super) fn findings(root: &Root) -> Vec<Finding> {
    let check = "cloud.instance";
    let read = |name: &str| root.word(&format!("/sys/class/dmi/id/{name}"));
    let (vendor, product) = (read("sys_vendor"), read("product_name"));
    let finding = match (vendor, product) {
        (None, None) => Finding::unknown(check, "the firmware does not report the type of machine"),
        (vendor, product) => {
            let (vendor, product) = (vendor.unwrap_or_default(), product.unwrap_or_default());
            let burstable = BURSTABLE
                .iter()
                .any(|(of, families)| vendor == *of && families.iter().any(|family| product.starts_with(family)));
            let what = format!("{vendor} {product}").trim().to_owned();
            let silent = SILENT.iter().find(|(of, name, _)| vendor == *of && product == *name);
            if let Some((.., families)) = silent {
                let what = format!(
                    "{what}: the firmware does not report the instance family; {families} slow down when their CPU \
                     credits are used up"
                );
                Finding::unknown(check, what)
            } else if burstable {
                Finding::warn(check, what)
                    .costs("the cores slow down when the CPU credits are used up, possibly in the middle of a run")
                    .todo("use an instance family with a fixed CPU share, or unlimited credits")
            } else {
                Finding::ok(check, what)
            }
        }
    };
    vec![finding]
}
