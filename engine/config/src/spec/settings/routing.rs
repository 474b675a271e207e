//! The choice of the member of a system that gets a command.

/// A value of a system's key `routing`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Routing {
    /// The engine's own client, which finds the leader.
    Leader,
    /// Each connected member in turn, as in etcd's client.
    RoundRobin,
    /// A session at each member, which reconnects as the Java client of `ZooKeeper` does.
    Sessions,
    /// The driver of a described system, whose client library chooses.
    Driver,
}

impl Routing {
    pub fn named(name: &str) -> Option<Self> {
        [Self::Leader, Self::RoundRobin, Self::Sessions].into_iter().find(|routing| routing.name() == name)
    }

    pub const fn name(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::RoundRobin => "round-robin",
            Self::Sessions => "sessions",
            Self::Driver => "driver",
        }
    }
}
