//! Moves packets between devices, after the delay of the link between them, unless the link loses them.
//!
//! Packets are not copied, and none needs an allocation: each is read into a slot of a fixed buffer, waits there until it is
//! due, and is written from there.
//!
//! A packet's delay starts when it is read. The mover's CPU time is not part of the CPU time per command. The devices
//! have no segmentation offload, so the mover handles each packet, which takes some microseconds.

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::AsFd;

use hdrhistogram::Histogram;
use quorumbench_node::measure::histogram;
use quorumbench_node::virtual_time::queue::Queue;
use quorumbench_protocols::{Nanos, NodeId};
use quorumbench_transports::Clock;
use quorumbench_transports::shape::{Fate, LinkState};
use quorumbench_transports::tun::Tun;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

use super::LinkCounts;

/// All devices, the links between them, and the packets on their way.
pub(super) struct Mover<'a> {
    clock: Clock,
    /// Devices by node id.
    devices: &'a [Tun],
    polls: Vec<PollFd<'a>>,
    /// Links from each device to each, at index `from * devices + to`.
    links: Vec<Link>,
    leaving: Queue<Leaving>,
    slots: Slots,
    /// True in the window, when packets are counted.
    counting: bool,
    late: Histogram<u64>,
}

/// The share of packets that a link is to lose, and the length of its runs of losses.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct LinkLoss {
    pub from: NodeId,
    pub to: NodeId,
    pub loss: f64,
    pub burst: f64,
}

/// The faults of a link that its two nodes cannot inject themselves.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct LinkFault {
    pub is_cut: bool,
    pub extra_ns: u64,
}

struct Link {
    state: LinkState,
    fault: LinkFault,
    counts: LinkCounts,
}

struct Leaving {
    link: u32,
    slot: u32,
    bytes: usize,
}

/// Most packets read from one device before due packets and other devices get their turn.
const TURN: usize = 64;

impl<'a> Mover<'a> {
    /// Creates a mover of packets of at most `mtu` bytes. `links` has a link from each device to each, in order.
    pub(super) fn new(devices: &'a [Tun], links: Vec<LinkState>, mtu: usize, clock: Clock) -> Self {
        assert_eq!(
            links.len(),
            devices.len() * devices.len(),
            "there must be one link for each ordered pair of devices"
        );
        Self {
            clock,
            devices,
            polls: devices.iter().map(|device| PollFd::from_borrowed_fd(device.as_fd(), PollFlags::IN)).collect(),
            links: links
                .into_iter()
                .map(|state| Link { state, fault: LinkFault::default(), counts: LinkCounts::default() })
                .collect(),
            leaving: Queue::new(),
            slots: Slots::new(mtu),
            counting: false,
            late: histogram(),
        }
    }

    /// Starts or stops counting.
    pub(super) fn count(&mut self, counting: bool) {
        self.counting = counting;
    }

    pub(super) fn set_loss(&mut self, links: &[LinkLoss]) {
        for &LinkLoss { from, to, loss, burst } in links {
            self.links[from.0 as usize * self.devices.len() + to.0 as usize].state.set_loss(loss, burst);
        }
    }

    /// Sets the faults of all links, in their order.
    pub(super) fn set_faults(&mut self, faults: &[LinkFault]) {
        self.links.iter_mut().zip(faults).for_each(|(link, &fault)| link.fault = fault);
    }

    /// Returns the counts of each link, and the lateness of packets.
    pub(super) fn counted(self) -> (Vec<LinkCounts>, Histogram<u64>) {
        (self.links.into_iter().map(|link| link.counts).collect(), self.late)
    }

    /// Waits for packets that arrive or become due, at most until `deadline`, and moves them.
    pub(super) fn turn(&mut self, deadline: Nanos) -> io::Result<()> {
        let deadline = self.leaving.next_at().map_or(deadline, |next| deadline.min(next));
        let wait_ns = deadline.saturating_since(self.clock.now()).cast_signed();
        let wait = Timespec { tv_sec: wait_ns / 1_000_000_000, tv_nsec: wait_ns % 1_000_000_000 };
        match poll(&mut self.polls, Some(&wait)) {
            Ok(_) => {}
            Err(Errno::INTR) => return Ok(()),
            Err(error) => return Err(error.into()),
        }
        self.give();
        for from in 0..self.devices.len() {
            if !self.polls[from].revents().is_empty() {
                self.take(from)?;
                self.give();
            }
        }
        Ok(())
    }

    /// Reads packets from a device, and lets their links decide what happens to them.
    fn take(&mut self, from: usize) -> io::Result<()> {
        for _ in 0..TURN {
            let slot = self.slots.last();
            let Some(bytes) = self.devices[from].read(self.slots.bytes(slot))? else { break };
            let now = self.clock.now();
            let Some(to) = destination(&self.slots.bytes(slot)[..bytes], self.devices.len()) else { continue };
            let index = from * self.devices.len() + to;
            let link = &mut self.links[index];
            if link.fault.is_cut {
                continue;
            }
            let fate = link.state.pass(now, bytes);
            let at = match fate {
                Fate::Arrives(at) | Fate::HeldBack(at) if self.slots.take() => Some(at + link.fault.extra_ns),
                _ => None,
            };
            if self.counting {
                link.counts.packets += 1;
                link.counts.bytes += bytes as u64;
                link.counts.lost += u64::from(fate == Fate::Lost);
                link.counts.dropped += u64::from(fate != Fate::Lost && at.is_none());
                link.counts.reordered += u64::from(matches!(fate, Fate::HeldBack(_)));
            }
            if let Some(at) = at {
                self.leaving.push(at, Leaving { link: index as u32, slot, bytes });
            }
        }
        Ok(())
    }

    /// Writes all packets that are due.
    fn give(&mut self) {
        loop {
            let now = self.clock.now();
            let Some((at, Leaving { link, slot, bytes })) = self.leaving.pop_due(now) else { break };
            let to = link as usize % self.devices.len();
            let given = self.devices[to].write(&self.slots.bytes(slot)[..bytes]);
            self.slots.put_back(slot);
            if self.counting {
                self.late.saturating_record(now.saturating_since(at).max(1));
                self.links[link as usize].counts.dropped += u64::from(given.is_err());
            }
        }
    }
}

/// Returns a node's address.
pub(super) fn address(node: usize) -> Ipv4Addr {
    Ipv4Addr::from_bits(FIRST.to_bits() + node as u32)
}

const FIRST: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 1);

/// Returns the node that a packet is for. `None` for anything else, such as the kernel's own multicast packets.
fn destination(packet: &[u8], nodes: usize) -> Option<usize> {
    let is_ipv4 = packet.first()? >> 4 == 4;
    let to = u32::from_be_bytes(packet.get(16..20)?.try_into().ok()?);
    let node = to.wrapping_sub(FIRST.to_bits()) as usize;
    (is_ipv4 && node < nodes).then_some(node)
}

/// Buffers for packets on their way. The kernel allocates their memory at first use.
struct Slots {
    each: usize,
    memory: Vec<u8>,
    /// Free buffers. One is always free, because packets are read into the last of them.
    free: Vec<u32>,
}

/// Limits of the packets on their way, in number and in bytes. Each packet counts with the longest possible length.
const MAX_PACKETS: usize = 1 << 16;
const MAX_BYTES: usize = 256 << 20;

impl Slots {
    fn new(mtu: usize) -> Self {
        let count = MAX_PACKETS.min(MAX_BYTES / mtu);
        // Buffers used last are used next, while they are in the cache.
        Self { each: mtu, memory: vec![0; count * mtu], free: (0..count as u32).rev().collect() }
    }

    /// Returns the free buffer that is used next.
    fn last(&self) -> u32 {
        *self.free.last().expect("one buffer is always free")
    }

    /// Takes that buffer, unless it is the only free one.
    fn take(&mut self) -> bool {
        let more = self.free.len() > 1;
        if more {
            self.free.pop();
        }
        more
    }

    fn put_back(&mut self, slot: u32) {
        self.free.push(slot);
    }

    fn bytes(&mut self, slot: u32) -> &mut [u8] {
        &mut self.memory[slot as usize * self.each..][..self.each]
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixDatagram;
    use std::time::Duration;

    use quorumbench_transports::shape::LinkModel;

    use super::*;

    const MTU: usize = 1500;

    /// Datagram sockets stand in for TUN devices, so that the test needs no privileges.
    fn devices(count: usize) -> (Vec<UnixDatagram>, Vec<Tun>) {
        let device = |_| {
            let (one, other) = UnixDatagram::pair().expect("sockets");
            [&one, &other].into_iter().for_each(|end| end.set_nonblocking(true).expect("it does not block"));
            (one, Tun::from(std::os::fd::OwnedFd::from(other)))
        };
        (0..count).map(device).unzip()
    }

    fn links(devices: usize, model: &LinkModel) -> Vec<LinkState> {
        (0..devices * devices).map(|index| LinkState::new(model, index as u64)).collect()
    }

    fn packet(to: usize, number: u32) -> Vec<u8> {
        let mut packet = vec![0x45; 20];
        packet[16..20].copy_from_slice(&address(to).octets());
        packet.extend(number.to_le_bytes());
        packet
    }

    /// Returns the numbers of the packets that have arrived.
    fn arrived(at: &UnixDatagram) -> Vec<u32> {
        let mut buffer = [0; MTU];
        let next = || {
            at.recv(&mut buffer).ok()?;
            Some(u32::from_le_bytes(buffer[20..24].try_into().expect("four bytes")))
        };
        std::iter::from_fn(next).collect()
    }

    #[test]
    fn packets_go_where_they_are_for_and_not_before_their_time() {
        let (ends, devices) = devices(3);
        let clock = Clock::start();
        let delay = Duration::from_millis(20);
        let mut mover = Mover::new(&devices, links(3, &LinkModel::late(delay)), MTU, clock);
        mover.count(true);
        let sent = clock.now();
        for (number, (from, to)) in (0..).zip([(0, 1), (0, 2), (2, 1), (0, 1)]) {
            ends[from].send(&packet(to, number)).expect("sent");
        }
        // An unknown destination, another IP version, and an empty packet.
        ends[0].send(&packet(3, 9)).expect("sent");
        ends[0].send(&[0x60; 40]).expect("sent");
        ends[0].send(&[]).expect("sent");
        let (mut first, mut second) = (Vec::new(), Vec::new());
        while first.len() + second.len() < 4 {
            mover.turn(clock.now() + 1_000_000).expect("moved");
            let early = clock.now() < sent + 20_000_000;
            first.extend(arrived(&ends[1]));
            second.extend(arrived(&ends[2]));
            assert!(!early || first.is_empty() && second.is_empty());
        }
        assert!(first.iter().filter(|&&number| number != 2).eq(&[0, 3]), "in order: {first:?}");
        assert_eq!((first.len(), second), (3, vec![1]));
        let (counts, late) = mover.counted();
        let packets: Vec<u64> = counts.iter().map(|counts| counts.packets).collect();
        assert_eq!(packets, [0, 2, 1, 0, 0, 0, 0, 1, 0]);
        assert_eq!((counts[1].bytes, late.len()), (48, 4));
    }

    #[test]
    fn packets_are_due_after_their_delay_and_their_time_on_the_wire_and_no_later() {
        const SECOND_NS: u64 = 1_000_000_000;
        let (ends, devices) = devices(2);
        let clock = Clock::start();
        // At a byte a second, a packet takes 24 s.
        let model = LinkModel { rate: Some(1), ..LinkModel::late(Duration::from_secs(3600)) };
        let mut mover = Mover::new(&devices, links(2, &model), MTU, clock);
        let before = clock.now();
        (0..2).for_each(|number| _ = ends[0].send(&packet(1, number)).expect("sent"));
        mover.take(0).expect("read");
        let after = clock.now();
        for takes_ns in [3624 * SECOND_NS, 3648 * SECOND_NS] {
            let (due, _) = mover.leaving.pop_due(Nanos::NEVER).expect("a packet");
            assert!((before + takes_ns..=after + takes_ns).contains(&due), "{due:?} after {before:?}");
        }
    }

    #[test]
    fn losses_are_counted_and_queues_are_bounded() {
        let (ends, devices) = devices(2);
        let clock = Clock::start();
        let model = LinkModel { loss: 0.5, ..LinkModel::late(Duration::ZERO) };
        let mut mover = Mover::new(&devices, links(2, &model), MTU, clock);
        mover.count(true);
        let mut all = 0;
        for number in 0..2000 {
            ends[0].send(&packet(1, number)).expect("sent");
            mover.turn(clock.now()).expect("moved");
            all += arrived(&ends[1]).len() as u64;
        }
        let (counts, _) = mover.counted();
        assert_eq!((counts[1].packets, counts[1].dropped, 2000 - counts[1].lost), (2000, 0, all));
        assert!((900..1100).contains(&all), "{all}");

        let far = links(2, &LinkModel::late(Duration::from_secs(3600)));
        // Packets of this length leave room for only a few.
        let mut mover = Mover::new(&devices, far, MAX_BYTES / 4, clock);
        mover.count(true);
        for number in 0..10 {
            ends[0].send(&packet(1, number)).expect("sent");
            mover.turn(clock.now()).expect("moved");
        }
        assert_eq!(mover.slots.free.len(), 1, "the last one is read into");
        assert_eq!((mover.counted().0)[1].dropped, 7);
    }
}
