//! Whole services: etcd, `ZooKeeper` and described systems.

mod bundled;
mod deployed;
pub(crate) mod described;
mod described_gate;
mod drills;
mod etcd_and_zookeeper;
mod settings;
mod verdicts;
