//! The CPUs to which this process pins its threads.
//!
//! The choice is made once, so that all points of a run get the same CPUs. Two runs that begin together find the same idle cores, so each
//! also claims its own, by binding an abstract Unix socket that is named after the core. Nobody connects to it, and the kernel
//! releases it when the process ends.

use std::collections::BTreeSet;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;
use std::{io, thread};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::topology::{Cpu, by_preference};
use super::{CoreTimes, Root, core_ids};

/// The CPUs of a node's threads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeCpus {
    /// The CPU of the node's own thread; `None` leaves all its threads unpinned.
    pub own: Option<usize>,
    /// The CPU of the threads that write its log; `None` lets them use any.
    pub log: Option<usize>,
}

impl NodeCpus {
    /// Returns the CPUs of a thread that writes no log.
    pub const fn of_thread(cpu: usize) -> Self {
        Self { own: Some(cpu), log: None }
    }
}

/// Returns the CPUs for so many pinned threads, or all that this process may use if they are fewer.
pub fn choose(threads: usize) -> Vec<usize> {
    static CHOICE: Mutex<Option<CpuChoice>> = Mutex::new(None);
    let (root, allowed) = (Root::default(), core_ids());
    let cpus = read(&root, &allowed);
    if threads >= allowed.len() {
        return by_preference(&cpus, &BTreeSet::new());
    }
    let mut choice = CHOICE.lock();
    // A program may change its affinity between two runs.
    choice.take_if(|choice| choice.cpus != cpus);
    choice.get_or_insert_with(|| CpuChoice::new(cpus, busy(&root, &allowed), CLAIMS.into())).take(threads)
}

/// Returns all CPUs that this process may use, the best first. It claims none.
pub(crate) fn idle_first() -> Vec<usize> {
    let (root, allowed) = (Root::default(), core_ids());
    // A host's agents must not wait where there is hardly a choice.
    let busy = if allowed.len() > 2 { busy(&root, &allowed) } else { BTreeSet::new() };
    by_preference(&read(&root, &allowed), &busy)
}

/// Returns the number of cores and of sockets that these CPUs belong to.
pub fn cores_and_sockets(ids: &[usize]) -> (usize, usize) {
    let cpus = read(&Root::default(), ids);
    let count = |of: fn(&Cpu) -> usize| cpus.iter().map(of).collect::<BTreeSet<_>>().len();
    (count(|cpu| cpu.core), count(|cpu| cpu.socket))
}

fn read(root: &Root, ids: &[usize]) -> Vec<Cpu> {
    ids.iter().map(|&id| Cpu::read(root, id)).collect()
}

/// Watches the CPUs for a moment, and returns those that other programs use.
fn busy(root: &Root, ids: &[usize]) -> BTreeSet<usize> {
    let before = CoreTimes::read_each(root, ids);
    thread::sleep(WATCH);
    let after = CoreTimes::read_each(root, ids);
    let mut busy = BTreeSet::new();
    for (&id, (after, before)) in ids.iter().zip(after.iter().zip(&before)) {
        if after.since(before, 0).is_some_and(|use_| use_.others_share + use_.stolen_share >= MIN_BUSY) {
            busy.insert(id);
        }
    }
    busy
}

/// The CPUs that a process has taken so far.
struct CpuChoice {
    cpus: Vec<Cpu>,
    /// The order of preference. Its first `taken` CPUs never change.
    order: Vec<usize>,
    taken: usize,
    /// CPUs that were busy, or that another run has claimed.
    busy: BTreeSet<usize>,
    /// The beginning of the names of claims.
    prefix: String,
    /// The claimed cores. A socket is absent where the system has none to give.
    claims: Vec<(usize, Option<UnixDatagram>)>,
}

impl CpuChoice {
    fn new(cpus: Vec<Cpu>, busy: BTreeSet<usize>, prefix: String) -> Self {
        Self { order: by_preference(&cpus, &busy), cpus, taken: 0, busy, prefix, claims: Vec::new() }
    }

    /// Returns the first `count` CPUs, of which there must be as many.
    fn take(&mut self, count: usize) -> Vec<usize> {
        while self.taken < count {
            let id = self.order[self.taken];
            if self.busy.contains(&id) || self.claim(id) {
                self.taken += 1;
                continue;
            }
            self.busy.insert(id);
            if self.taken == 0 {
                // Another run has begun on this socket, so a different one may have more room.
                self.order = by_preference(&self.cpus, &self.busy);
            } else {
                // The rest keep their order, so that this run stays on its socket.
                self.order[self.taken..].rotate_left(1);
            }
        }
        self.order[..count].to_vec()
    }

    /// Claims the core of a CPU. Returns false if another run has it.
    fn claim(&mut self, id: usize) -> bool {
        let core = self.cpus.iter().find(|cpu| cpu.id == id).map_or(id, |cpu| cpu.core);
        if self.claims.iter().any(|&(claimed, _)| claimed == core) {
            return true;
        }
        let name = SocketAddr::from_abstract_name(format!("{}{core}", self.prefix));
        match name.and_then(|name| UnixDatagram::bind_addr(&name)) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => return false,
            socket => self.claims.push((core, socket.ok())),
        }
        true
    }
}

const CLAIMS: &str = "quorumbench-core-";
/// The time for which CPUs are watched: ten ticks of the kernel's counters.
const WATCH: Duration = Duration::from_millis(100);
const MIN_BUSY: f64 = 0.25;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::random_name;

    fn choice(prefix: &str, busy: &[usize]) -> CpuChoice {
        let cpus = read(&Root::at("/nonexistent"), &[0, 1, 2, 3, 4, 5, 6, 7]);
        CpuChoice::new(cpus, busy.iter().copied().collect(), prefix.into())
    }

    #[test]
    fn two_runs_take_different_cores_and_keep_them() {
        let prefix = random_name();
        let [mut first, mut second] = [choice(&prefix, &[1]), choice(&prefix, &[1])];
        assert_eq!(first.take(2), [0, 2]);
        assert_eq!(second.take(3), [3, 4, 5]);
        assert_eq!(first.take(4), [0, 2, 6, 7]);
        assert_eq!(first.take(3), [0, 2, 6]);
        assert_eq!(second.take(5), [3, 4, 5, 0, 1], "without a free core, runs share");
        drop(first);
        assert_eq!(choice(&prefix, &[]).take(3), [0, 1, 2], "the claims of an ended run are gone");
    }

    #[test]
    fn two_runs_that_begin_together_take_a_socket_each() {
        let prefix = random_name();
        let mut cpus = choice(&prefix, &[]).cpus;
        cpus.iter_mut().for_each(|cpu| cpu.socket = cpu.id / 4);
        let [mut first, mut second] = [(); 2].map(|()| CpuChoice::new(cpus.clone(), BTreeSet::new(), prefix.clone()));
        assert_eq!(first.take(3), [0, 1, 2]);
        assert_eq!(second.take(3), [4, 5, 6]);
    }
}
