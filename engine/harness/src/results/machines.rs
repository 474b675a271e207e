//! Names for kinds of machines: figures compare within one kind.

use std::collections::BTreeMap;

use quorumbench_machines::host::fingerprint::{KERNEL, differences};

use super::StoredRun;

/// Kinds of machines, in the order in which runs had them. A kernel update does not make a new kind.
#[derive(Default)]
pub struct Machines {
    /// Name and fingerprint of each kind.
    known: Vec<(String, BTreeMap<String, String>)>,
}

impl Machines {
    /// Returns the name of the kind of machine that measured a run: its processor and cores, with a number if another
    /// kind has the same.
    pub fn name(&mut self, run: &StoredRun) -> String {
        if run.is_simulated() {
            return "computed".to_owned();
        }
        let mut fingerprint = run.fingerprint.clone();
        fingerprint.remove(KERNEL);
        // Updates add to the list of flaws. Only `mitigations=off`, which leaves Spectre v2 open, makes another kind.
        if let Some(flaws) = fingerprint.get_mut("mitigations") {
            *flaws = flaws.split_once("open:").is_some_and(|(_, open)| open.contains("spectre_v2")).to_string();
        }
        if let Some((name, known)) =
            self.known.iter_mut().find(|(_, known)| differences(known, &fingerprint).is_empty())
        {
            // Newer versions record more properties, which tell apart machines that older ones could not.
            for (part, value) in fingerprint {
                known.entry(part).or_insert(value);
            }
            return name.clone();
        }
        let part = |name: &str| fingerprint.get(name).map_or("unknown", String::as_str);
        let plain = format!("{}, {} cores", part("cpu"), part("cores"));
        let is_free = |name: &String| self.known.iter().all(|(taken, _)| taken != name);
        let mut names = std::iter::once(plain.clone()).chain((2..).map(|number| format!("{plain} ({number})")));
        let name = names.find(is_free).expect("there is always another number");
        self.known.push((name.clone(), fingerprint));
        name
    }
}
