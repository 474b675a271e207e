//! Fault injection: starts and ends the faults that recur while a world is in its first phase.

use quorumbench_node::virtual_time::fault::SimFault;
use quorumbench_protocols::mutant::Mutant;
use quorumbench_protocols::{Feature, Nanos, NodeId, PeerSet, Prng};

use super::checked_protocol::CheckedProtocol;
use super::checks::Violation;
use super::client::Client;
use super::swarm::pick;
use super::trace::What;
use super::world::{Event, World};

/// Faults that recur at random times. The others apply to a frame, a sync or a whole seed.
const RECURRING: [SimFault; 17] = [
    SimFault::Clog,
    SimFault::Partition,
    SimFault::OneWay,
    SimFault::Bridge,
    SimFault::Pause,
    SimFault::SlowNode,
    SimFault::Crash,
    SimFault::Blackout,
    SimFault::Rot,
    SimFault::EarlyTimeout,
    SimFault::Transfer,
    SimFault::ClientAway,
    SimFault::AddLearner,
    SimFault::Promote,
    SimFault::Remove,
    SimFault::Replace,
    SimFault::Deposed,
];

impl<P: CheckedProtocol> World<P> {
    /// Plans the first occurrence of each recurring fault, and counts the faults that are present from the start.
    pub(super) fn plan_faults(&mut self) {
        for fault in [SimFault::Drift, SimFault::TinyWindow, SimFault::SingleCommand] {
            self.stats.injected[fault] += u64::from(self.scenario.strengths[fault] > 0);
        }
        for fault in RECURRING {
            self.plan_fault(fault);
        }
    }

    fn plan_fault(&mut self, fault: SimFault) {
        if let Some(interval) = self.scenario.interval(fault) {
            let at = self.now + 1 + self.prng.below(2 * interval);
            self.queue.push(at, Event::Fault(fault));
        }
    }

    /// Injects a fault, and plans its next occurrence.
    pub(super) fn on_fault(&mut self, fault: SimFault) -> Result<(), Violation> {
        if !self.faults_enabled {
            return Ok(());
        }
        self.plan_fault(fault);
        match fault {
            SimFault::Clog => self.clog(),
            SimFault::Partition => self.part(false),
            SimFault::Bridge => self.part(true),
            SimFault::OneWay => self.cut_one_way(),
            SimFault::Pause => self.pause(),
            SimFault::SlowNode => self.slow_down(),
            SimFault::Crash => self.crash_one(),
            SimFault::Blackout => self.black_out(),
            SimFault::Rot => self.rot(),
            SimFault::EarlyTimeout => return self.leap(),
            SimFault::Transfer => return self.transfer(),
            SimFault::ClientAway => self.send_away(),
            SimFault::AddLearner | SimFault::Promote | SimFault::Remove | SimFault::Replace => {
                let id = self.victim();
                return self.reconfigure(id, fault);
            }
            SimFault::Deposed => return self.depose(),
            _ => {}
        }
        Ok(())
    }

    pub(super) fn injected(&mut self, fault: SimFault, node: NodeId, other: NodeId) {
        self.stats.injected[fault] += 1;
        self.note(node, What::Fault(fault, other));
    }

    /// Picks a node: half of the time the leader, where faults matter most.
    fn victim(&mut self) -> NodeId {
        let leader = self.replicas.iter().rposition(super::replica::Replica::leads);
        match leader.filter(|_| self.prng.below(2) == 0) {
            Some(leader) => NodeId(leader as u32),
            None => self.anyone(),
        }
    }

    pub(super) fn anyone(&mut self) -> NodeId {
        NodeId(self.prng.below(self.replicas.len() as u64) as u32)
    }

    /// Returns a random duration of up to a quarter, two or six election timeouts.
    fn a_while(&mut self) -> u64 {
        let timeout = self.scenario.cluster.election_timeout_ns;
        let longest = pick(&mut self.prng, &[timeout / 4, timeout * 2, timeout * 6]);
        1 + self.prng.below(longest)
    }

    fn clog(&mut self) {
        let (from, to) = (self.victim(), self.anyone());
        if from == to || self.clogs.contains(&(from, to)) {
            return;
        }
        let held_for = self.a_while();
        self.hold(from, to, held_for);
        if self.closes_connections() {
            // Both nodes live, and connect again at once.
            for up in [false, true] {
                self.tell(from, to, up);
                self.tell(to, from, up);
            }
        }
        self.injected(SimFault::Clog, from, to);
    }

    fn hold(&mut self, from: NodeId, to: NodeId, held_for: u64) {
        self.clogs.push((from, to));
        self.network.clog(from, to);
        self.queue.push(self.now + held_for, Event::Unclog);
    }

    /// Unclogs a random link, so that links are not unclogged in the order in which they were clogged.
    pub(super) fn on_unclog(&mut self) {
        if self.clogs.is_empty() {
            return;
        }
        let at = self.prng.below(self.clogs.len() as u64) as usize;
        let (from, to) = self.clogs.swap_remove(at);
        for frame in self.network.unclog(from, to) {
            self.queue.push(self.now + 1, Event::Arrive(to, frame));
        }
        self.note(from, What::Healed(SimFault::Clog, to));
    }

    /// Splits nodes and clients into two groups that cannot hear each other, except perhaps through one node that hears
    /// both.
    fn part(&mut self, bridged: bool) {
        let side = self.prng.next_u64();
        let bridge = bridged.then(|| self.anyone());
        self.cut_apart(side, bridge);
        let fault = if bridged { SimFault::Bridge } else { SimFault::Partition };
        self.end_partition_later(fault, bridge.unwrap_or_default(), bridge.unwrap_or_default());
    }

    /// Cuts all links between nodes and clients whose bits in `side` differ, except those of the bridge.
    pub(super) fn cut_apart(&mut self, side: u64, bridge: Option<NodeId>) {
        let nodes = (self.replicas.len() + self.clients.len()) as u32;
        for from in (0..nodes).map(NodeId) {
            for to in (0..nodes).map(NodeId) {
                let apart = side >> from.0 & 1 != side >> to.0 & 1;
                if apart && bridge != Some(from) && bridge != Some(to) {
                    self.network.cut(from, to);
                }
            }
        }
    }

    /// Cuts the link from one node to another, or from one node to all others.
    fn cut_one_way(&mut self) {
        let (from, to) = (self.victim(), self.anyone());
        if self.prng.below(2) == 0 {
            self.network.cut(from, to);
        } else {
            (0..self.replicas.len() as u32).for_each(|id| self.network.cut(from, NodeId(id)));
        }
        self.end_partition_later(SimFault::OneWay, from, to);
    }

    fn end_partition_later(&mut self, fault: SimFault, node: NodeId, other: NodeId) {
        let nanos = self.a_while();
        self.join_after(nanos);
        self.injected(fault, node, other);
    }

    pub(super) fn join_after(&mut self, nanos: u64) {
        self.partitions += 1;
        self.queue.push(self.now + nanos, Event::Join(self.partitions));
    }

    /// Ends the latest partition, and with it those that it overlapped. The planned ends of earlier ones have no effect.
    pub(super) fn on_join(&mut self, partition: u64) {
        // Once faults are disabled, the remaining cuts are permanent.
        if partition == self.partitions && self.faults_enabled {
            self.network.join_all();
            self.note(NodeId(0), What::Healed(SimFault::Partition, NodeId(0)));
        }
    }

    fn pause(&mut self) {
        let (id, until) = (self.victim(), self.now + self.a_while());
        let replica = &mut self.replicas[id.0 as usize];
        if replica.is_up() {
            replica.held_until = replica.held_until.max(until);
            self.injected(SimFault::Pause, id, id);
        }
    }

    fn slow_down(&mut self) {
        let timeout = self.scenario.cluster.election_timeout_ns;
        let (id, until) = (self.victim(), self.now + self.a_while());
        let turn_ns = timeout / pick(&mut self.prng, &[1000, 200, 50]);
        let replica = &mut self.replicas[id.0 as usize];
        if replica.is_up() {
            replica.turn_ns = turn_ns;
            self.queue.push(until, Event::SpeedUp(id, replica.incarnation));
            self.injected(SimFault::SlowNode, id, id);
        }
    }

    pub(super) fn on_speed_up(&mut self, id: NodeId, incarnation: u32) {
        let replica = &mut self.replicas[id.0 as usize];
        if replica.incarnation == incarnation {
            replica.turn_ns = 0;
        }
    }

    /// Stops a node. Records that were not durable are lost, except those that can be read from a torn tail.
    pub(super) fn crash(&mut self, id: NodeId) {
        let replica = &mut self.replicas[id.0 as usize];
        replica.stop();
        replica.disk.crash();
        if self.closes_connections() {
            self.tell_peers(id, false);
        }
    }

    /// Decides whether a fault closes connections, as every second one does. A crash that closes none is a dead machine.
    fn closes_connections(&self) -> bool {
        Prng::new(self.now.0).below(2) == 0
    }

    /// Tells the other replicas that their connections to `id` have opened (`up`) or closed.
    pub(super) fn tell_peers(&mut self, id: NodeId, up: bool) {
        for peer in (0..self.replicas.len() as u32).map(NodeId) {
            self.tell(peer, id, up);
        }
    }

    fn tell(&mut self, id: NodeId, peer: NodeId, up: bool) {
        let Some(replica) = self.replicas.get_mut(id.0 as usize).filter(|_| id != peer) else { return };
        let now = replica.clock.local(self.now);
        if let Some(running) = replica.running() {
            running.connection(now, peer, up);
            self.plan_wake(id);
        }
    }

    fn crash_for_a_while(&mut self, id: NodeId, fault: SimFault) {
        if !self.replicas[id.0 as usize].is_up() {
            return;
        }
        let down_for = self.a_while();
        self.crash_for(id, down_for, fault);
    }

    pub(super) fn crash_for(&mut self, id: NodeId, down_for: u64, fault: SimFault) {
        self.crash(id);
        self.queue.push(self.now + down_for, Event::Restart(id, self.replicas[id.0 as usize].incarnation));
        self.injected(fault, id, id);
    }

    /// Handles a node that has entered a term, when some or all of its records of that are durable: it is about to request
    /// votes, or to grant one. Some nodes crash at this moment and return before the election is over, which tests whether
    /// they remember their vote.
    pub(super) fn on_new_term(&mut self, id: NodeId) {
        let one_in = [0, 8, 4, 2][self.scenario.strengths[SimFault::Crash] as usize];
        if self.faults_enabled && one_in > 0 && self.prng.below(one_in) == 0 {
            let at = self.now + self.a_moment();
            self.queue.push(at, Event::Crash(id, self.replicas[id.0 as usize].incarnation));
        }
    }

    /// Handles a node that has just become leader. Some new leaders are silenced at once, and some crash before they have
    /// told everyone, so logs diverge and the next leader finds slots of an old term (Raft paper, figure 8).
    pub(super) fn on_elected(&mut self, id: NodeId) {
        let in_four = u64::from(self.scenario.strengths[SimFault::ShortReign]);
        if !self.faults_enabled || in_four == 0 || self.prng.below(4) >= in_four {
            return;
        }
        if self.prng.below(2) == 0 {
            self.silence(id);
        } else {
            self.stats.injected[SimFault::ShortReign] += 1;
            let at = self.now + self.part_of_timeout(&[100, 10, 2]);
            self.queue.push(at, Event::Crash(id, self.replicas[id.0 as usize].incarnation));
        }
    }

    /// Cuts the links to most of the others from a node that leads, or is about to.
    pub(super) fn silence(&mut self, id: NodeId) {
        self.stats.injected[SimFault::ShortReign] += 1;
        for other in (0..self.replicas.len() as u32).map(NodeId).filter(|&other| other != id) {
            if self.prng.below(4) > 0 {
                self.network.cut(id, other);
            }
        }
        self.end_partition_later(SimFault::OneWay, id, id);
    }

    pub(super) fn on_crash(&mut self, id: NodeId, incarnation: u32) {
        let replica = &self.replicas[id.0 as usize];
        if self.faults_enabled && replica.is_up() && replica.incarnation == incarnation {
            let down_for = self.a_moment();
            self.crash_for(id, down_for, SimFault::Crash);
        }
    }

    /// Returns a random duration, about as long as a message or a sync takes.
    pub(super) fn a_moment(&mut self) -> u64 {
        self.part_of_timeout(&[1000, 100, 20])
    }

    /// Returns a random duration of up to an election timeout, divided by one of `divisors`.
    fn part_of_timeout(&mut self, divisors: &[u64]) -> u64 {
        let longest = self.scenario.cluster.election_timeout_ns / pick(&mut self.prng, divisors);
        1 + self.prng.below(longest)
    }

    fn crash_one(&mut self) {
        let id = self.victim();
        self.crash_for_a_while(id, SimFault::Crash);
    }

    fn black_out(&mut self) {
        (0..self.replicas.len() as u32).for_each(|id| self.crash_for_a_while(NodeId(id), SimFault::Blackout));
    }

    /// Crashes a node whose sync has failed. The contents of its disk are unknown, so it has to read them again.
    pub(super) fn on_sync_failed(&mut self, id: NodeId, incarnation: u32) {
        if self.replicas[id.0 as usize].incarnation == incarnation {
            self.crash_for_a_while(id, SimFault::DiskFailure);
        }
    }

    /// Damages a durable record of a node, if the other readable nodes can make progress without it.
    fn rot(&mut self) {
        let id = self.anyone();
        let enough = self.suffice(self.sound().without(id));
        let replica = &mut self.replicas[id.0 as usize];
        if enough && !replica.rotten && replica.is_up() && replica.disk.rot() {
            if self.scenario.mutant.is(Mutant::R17) {
                self.crash_for_a_while(id, SimFault::Rot);
                return;
            }
            replica.rotten = true;
            self.crash(id);
            self.injected(SimFault::Rot, id, id);
        }
    }

    /// Makes the clock of one node jump ahead, or those of all nodes, so that timeouts expire early.
    fn leap(&mut self) -> Result<(), Violation> {
        let timeout = self.scenario.cluster.election_timeout_ns;
        if self.prng.below(2) == 0 {
            let (id, nanos) = (self.anyone(), self.prng.below(2 * timeout));
            return self.leap_one(id, nanos);
        }
        // Every node loses its leader to a timeout, and some campaign at once.
        let who = self.prng.next_u64();
        let leap = |id: u32| if who >> id & 1 == 0 { timeout } else { 2 * timeout };
        (0..self.replicas.len() as u32).try_for_each(|id| self.leap_one(NodeId(id), leap(id)))
    }

    fn leap_one(&mut self, id: NodeId, nanos: u64) -> Result<(), Violation> {
        if !self.replicas[id.0 as usize].is_up() {
            return Ok(());
        }
        self.replicas[id.0 as usize].clock.leap(nanos);
        self.stats.injected[SimFault::EarlyTimeout] += 1;
        self.turn(id, What::Fault(SimFault::EarlyTimeout, id))
    }

    /// Asks a node to hand over leadership. A node that does not lead must tolerate the request.
    fn transfer(&mut self) -> Result<(), Violation> {
        let (id, target) = (self.victim(), self.anyone());
        let Some(running) = self.replicas[id.0 as usize].running() else { return Ok(()) };
        running.transfer(target);
        self.stats.injected[SimFault::Transfer] += 1;
        self.turn(id, What::Fault(SimFault::Transfer, target))
    }

    /// Deposes the leader without its knowledge, while clients still send it reads. It either hands over leadership, or is
    /// paused until the others have elected a new leader; answers to its earlier frames then wait for it.
    fn depose(&mut self) -> Result<(), Violation> {
        let Some(leader) = self.replicas.iter().rposition(super::replica::Replica::leads) else { return Ok(()) };
        let (id, heir, timeout) = (NodeId(leader as u32), self.anyone(), self.scenario.cluster.election_timeout_ns);
        let hands_over = self.prng.below(2) == 0;
        let replica = &mut self.replicas[leader];
        if hands_over && let Some(running) = replica.running() {
            running.transfer(heir);
        } else {
            replica.held_until = replica.held_until.max(self.now + timeout + self.prng.below(2 * timeout));
        }
        let deaf_at = self.now + if hands_over { self.a_moment() } else { self.prng.below(timeout) };
        self.queue.push(deaf_at, Event::Deafen(id));
        self.turn(id, What::Fault(SimFault::Deposed, heir))
    }

    /// Isolates a node from the frames of other nodes for a while: they are either dropped or held back.
    pub(super) fn on_deafen(&mut self, id: NodeId) {
        if !self.faults_enabled {
            return;
        }
        let others = (0..self.replicas.len() as u32).map(NodeId).filter(|&other| other != id);
        if self.prng.below(2) == 0 {
            others.for_each(|other| self.network.cut(other, id));
            self.end_partition_later(SimFault::Deposed, id, id);
            return;
        }
        for other in others {
            if !self.clogs.contains(&(other, id)) {
                let held_for = 1 + self.prng.below(self.scenario.cluster.election_timeout_ns);
                self.hold(other, id, held_for);
            }
        }
        self.injected(SimFault::Deposed, id, id);
    }

    fn send_away(&mut self) {
        let at = self.prng.below(self.clients.len() as u64) as usize;
        self.clients[at].away_until = self.now + self.a_while();
        let id = NodeId((self.replicas.len() + at) as u32);
        self.injected(SimFault::ClientAway, id, id);
    }

    /// Ends the first phase. A majority is healed, and the other nodes stay broken for good, each in its own way: if all of
    /// them were healed, livelock could go unnoticed.
    pub(super) fn stop_faults(&mut self) -> Result<(), Violation> {
        self.faults_enabled = false;
        self.note(NodeId(0), What::Calm);
        self.network.stop_faults();
        self.network.join_all();
        while !self.clogs.is_empty() {
            self.on_unclog();
        }
        let (mut healthy, mut broken) = self.choose_healthy();
        let lasting = self.lasting_faults();
        if lasting.is_empty() {
            healthy.append(&mut broken);
        }
        for &at in &healthy {
            let replica = &mut self.replicas[at];
            replica.disk.stop_faults();
            (replica.held_until, replica.turn_ns) = (Nanos::ZERO, 0);
            let (id, incarnation, is_up) = (replica.id(), replica.incarnation, replica.is_up());
            if is_up {
                self.queue.push(self.now + 1, Event::Ready(id, incarnation));
            } else {
                self.on_restart(id, incarnation)?;
            }
        }
        broken.into_iter().for_each(|at| self.break_for_good(NodeId(at as u32), &lasting, &healthy));
        let byzantine = self.referee.as_ref().map_or(PeerSet::EMPTY, |referee| referee.byzantine());
        healthy.retain(|&at| !byzantine.contains(NodeId(at as u32)));
        self.healthy = healthy;
        self.clients.iter_mut().for_each(Client::stop_faults);
        Ok(())
    }

    /// Divides the nodes with readable disks at random into those to heal and the others. The first have a majority of every
    /// membership that may count, or more.
    fn choose_healthy(&mut self) -> (Vec<usize>, Vec<usize>) {
        let mut order: Vec<usize> = (0..self.replicas.len()).filter(|&at| !self.replicas[at].rotten).collect();
        self.prng.shuffle(&mut order);
        let first = |many: usize| order[..many].iter().map(|&at| NodeId(at as u32)).collect::<PeerSet>();
        assert!(self.suffice(first(order.len())), "the undamaged nodes form every majority");
        let stranded = self.stranded_learners();
        let least = (1..order.len()).find(|&many| self.suffice(first(many).minus(stranded))).unwrap_or(order.len());
        let many = least + self.prng.below((order.len() - least) as u64 + 1) as usize;
        let rest = order.split_off(many);
        order.sort_unstable();
        (order, rest)
    }

    /// Returns whether these nodes can make progress without the others.
    pub(super) fn suffice(&self, nodes: PeerSet) -> bool {
        if let Some(referee) = &self.referee {
            return referee.suffice(nodes);
        }
        let quorums = self.scenario.cluster.quorums;
        let counts = |id: &NodeId| !P::ABILITIES.quorums || (id.0 as usize) < self.scenario.cluster.voters();
        self.membership_history.suffices(nodes)
            && nodes.iter().filter(counts).count() >= quorums.phase1().max(quorums.phase2())
    }

    /// Returns the ways in which a node may stay broken. A guest meets only those that the seed drew and that its features
    /// allow, so that `--without` and shrinking cover them. A node of a built-in protocol may stay down even with
    /// `--without crash`, and then counts as a `crash`.
    fn lasting_faults(&self) -> Vec<Lasting> {
        use Lasting::{Bridged, Crashed, Deaf, Frozen, Mute, Paused};
        if self.replicas[0].guest.is_none() {
            return vec![Paused, Mute, Deaf, Bridged, Frozen, Crashed];
        }
        let bears_links = P::FEATURES.contains(&Feature::PartialLinks);
        let all = [
            (Paused, SimFault::Pause, true),
            (Mute, SimFault::OneWay, bears_links),
            (Deaf, SimFault::OneWay, bears_links),
            (Bridged, SimFault::Bridge, bears_links && self.may_bridge()),
            (Crashed, SimFault::Crash, true),
        ];
        let drawn = all.into_iter().filter(|&(_, fault, is_borne)| is_borne && self.scenario.strengths[fault] > 0);
        drawn.map(|(lasting, ..)| lasting).collect()
    }

    /// Returns whether a node may stay linked to a single healthy node. Three voters would form a chain: the node at its end
    /// could lead, with the middle one as its majority. The same can happen where two nodes are a quorum of phase 2.
    fn may_bridge(&self) -> bool {
        self.membership_history.fewest_voters() > 3
            && (!P::ABILITIES.quorums || self.scenario.cluster.quorums.phase2() > 2)
    }

    fn break_for_good(&mut self, id: NodeId, lasting: &[Lasting], healthy: &[usize]) {
        let nodes = (self.replicas.len() + self.clients.len()) as u32;
        let everyone = || (0..nodes).map(NodeId);
        match pick(&mut self.prng, lasting) {
            Lasting::Paused => {
                self.replicas[id.0 as usize].held_until = Nanos::NEVER;
                self.note(id, What::Fault(SimFault::Pause, id));
            }
            Lasting::Mute => {
                everyone().for_each(|other| self.network.cut(id, other));
                self.note(id, What::Fault(SimFault::OneWay, id));
            }
            Lasting::Deaf => {
                everyone().for_each(|other| self.network.cut(other, id));
                self.note(id, What::Fault(SimFault::Partition, id));
            }
            Lasting::Bridged if self.may_bridge() => {
                let bridge = NodeId(healthy[self.prng.below(healthy.len() as u64) as usize] as u32);
                for other in everyone().filter(|&other| other != bridge) {
                    self.network.cut(id, other);
                    self.network.cut(other, id);
                }
                self.note(id, What::Fault(SimFault::Bridge, bridge));
            }
            // A running node stops for ever in its current state; one that is down is handled below.
            Lasting::Frozen if self.replicas[id.0 as usize].is_up() => {
                self.replicas[id.0 as usize].held_until = Nanos::NEVER;
            }
            _ => {
                if self.replicas[id.0 as usize].is_up() {
                    self.crash(id);
                }
                // Invalidates a restart that is already planned.
                self.replicas[id.0 as usize].incarnation += 1;
                self.note(id, What::Fault(SimFault::Crash, id));
            }
        }
    }
}

/// The state in which a node stays during the second phase.
#[derive(Clone, Copy, Debug)]
enum Lasting {
    Paused,
    Mute,
    Deaf,
    Bridged,
    Frozen,
    Crashed,
}
