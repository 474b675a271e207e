//! Laws of gossip: reach, bytes and max throughput agree with arithmetic, and no verdict depends on the seed.

use quorumbench_protocols::Prng;
use serde_json::Value as Json;

use super::broken::{Broken, conclude, require, run_safely};
use super::run::number;
use crate::support::desk::whole;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Style {
    EagerPush,
    Mesh { idontwant: bool },
    Rumor { k: u32 },
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct Gossip {
    nodes: u32,
    style: Style,
    /// The fan-out, or the degree of a mesh.
    peers: u32,
    payload: u32,
    loss: f64,
    nic: f64,
    delay_ms: u32,
    send_order: &'static str,
    message_cpu_us: u32,
}

#[test]
#[ignore = "long"]
fn drawn_gossip_obeys_the_laws() {
    let seeds = super::seeds().step_by(SEEDS_PER_DRAW);
    let broken = seeds.filter_map(|seed| Some((seed, Gossip::draw(seed).try_laws().err()?))).collect();
    conclude(broken, |seed, broken| Gossip::draw(seed).shrink(broken));
}

fn pick<T: Copy>(prng: &mut Prng, values: &[T]) -> T {
    values[prng.below(values.len() as u64) as usize]
}

impl Gossip {
    fn draw(seed: u64) -> Self {
        let prng = &mut Prng::new(seed);
        let (mesh, rumor) = (|idontwant| Style::Mesh { idontwant }, |k| Style::Rumor { k });
        let style = pick(prng, &[Style::EagerPush, Style::EagerPush, mesh(false), mesh(true), rumor(1), rumor(2)]);
        Self {
            nodes: pick(prng, &[30, 60, 200]),
            style,
            peers: pick(prng, &[4, 5, 7]),
            payload: pick(prng, &[100, 3_000, 40_000, 300_000]),
            loss: pick(prng, &[0.0, 0.0, 0.05]),
            nic: pick(prng, &[5e5, 12.5e6]),
            delay_ms: pick(prng, &[1, 20]),
            send_order: pick(prng, &["concurrent", "sequential"]),
            message_cpu_us: if matches!(style, Style::Rumor { .. }) { 0 } else { pick(prng, &[0, 300]) },
        }
    }

    fn try_laws(self) -> Result<(), Broken> {
        self.check_trials()?;
        self.check_stream()
    }

    /// Gives each setting its simplest value, if the same law is then still broken.
    fn shrink(mut self, mut broken: Broken) -> Broken {
        let steps: [fn(Self) -> Self; 6] = [
            |gossip| Self { nodes: 30, ..gossip },
            |gossip| Self { payload: 100, ..gossip },
            |gossip| Self { loss: 0.0, ..gossip },
            |gossip| Self { delay_ms: 1, ..gossip },
            |gossip| Self { send_order: "concurrent", ..gossip },
            |gossip| Self { message_cpu_us: 0, ..gossip },
        ];
        for step in steps {
            let smaller = step(self);
            if smaller != self
                && let Err(again) = smaller.try_laws()
                && again.stands_for(&broken)
            {
                (self, broken) = (smaller, again);
            }
        }
        broken
    }

    /// Runs this config beside one with twice the peers.
    fn run(self, rest: &str) -> Result<(Json, String), Broken> {
        let Self { nodes, payload, loss, nic, delay_ms, send_order, message_cpu_us, .. } = self;
        let peers = [self.peers, 2 * self.peers];
        let cpu = format!("gossip.message_cpu = '{message_cpu_us}us'");
        let style = match self.style {
            Style::EagerPush => format!("'eager-push'\ngossip.fanout = {peers:?}\n{cpu}"),
            Style::Mesh { idontwant } => {
                format!("'mesh'\ngossip.view_size = {peers:?}\ngossip.idontwant = {idontwant}\n{cpu}")
            }
            Style::Rumor { k } => format!(
                "'rumor'\ngossip.interest = 'blind'\ngossip.k = {k}\ngossip.fanout = {peers:?}\ngossip.interval = '{}ms'",
                (4e3 * f64::from(2 * self.peers * k * payload) / nic).ceil()
            ),
        };
        let config = format!(
            "name = 'law'\ncluster = {{ protocol = 'gossip', transport = 'sim', nodes = {nodes} }}\n\
             network = {{ delay = '{delay_ms}ms', nic = '{nic}B' }}\ngossip.style = {style}\ngossip.payload = '{payload}B'\n\
             gossip.loss = {loss:?}\ngossip.send_order = '{send_order}'\n{rest}\n"
        );
        let said = run_safely(&config, &[])?;
        require("it runs", said.code == Some(0), &config, || said.err.clone())?;
        Ok((whole(&said.out), config))
    }

    /// Returns the row that is of this config.
    fn own(self, rows: &Json) -> &Json {
        let is_own = |row: &&Json| row["axes"]["fanout"] == self.peers || row["axes"]["view_size"] == self.peers;
        rows.as_array().expect("rows").iter().find(is_own).expect("its row")
    }

    /// Returns the copies that a node sends of an update that it has, without IDONTWANT.
    fn copies(self) -> f64 {
        f64::from(match self.style {
            Style::EagerPush => self.peers,
            Style::Mesh { .. } => self.peers - 1,
            Style::Rumor { k } => self.peers * k,
        })
    }

    /// Returns the share of the nodes that an update reaches. A node is missed if every node that has the update misses it.
    fn coverage(self) -> f64 {
        if matches!(self.style, Style::Mesh { .. }) {
            return 1.0;
        }
        let (others, peers) = (f64::from(self.nodes - 1), f64::from(self.peers));
        let missed_by_one = (1.0 - peers * (1.0 - self.loss) / others).powf(self.copies() / peers);
        (0..50).fold(1.0, |coverage: f64, _| 1.0 - missed_by_one.powf(coverage * others))
    }

    fn message_bytes(self) -> f64 {
        f64::from(self.payload + 64 + 16)
    }

    /// Returns the least and the most that IDONTWANT can make of a cost: it saves up to half, and adds a message for each copy.
    fn idontwant_factors(self, announcement: f64) -> [f64; 2] {
        if self.style == (Style::Mesh { idontwant: true }) { [0.45, 1.0 + announcement] } else { [1.0; 2] }
    }

    fn check_trials(self) -> Result<(), Broken> {
        let (document, config) = self.run("gossip.trials = 30")?;
        let line = self.own(&document["points"]);
        let coverage = number(line, "/epidemic/coverage/mean");
        let expected = self.coverage();
        require("reach", (coverage - expected).abs() < 0.02, &config, || format!("{coverage}, not {expected}"))?;
        let message = self.message_bytes() - if matches!(self.style, Style::Rumor { .. }) { 16.0 } else { 0.0 };
        let ratio = number(line, "/timed/update_bytes/mean") / (coverage * self.copies() * message);
        let [least, most] = self.idontwant_factors(64.0 / message);
        let is_near = (0.92 * least..1.03 * most).contains(&ratio);
        require("bytes", is_near, &config, || format!("{ratio} of those of arithmetic"))
    }

    fn check_stream(self) -> Result<(), Broken> {
        // In rounds, updates share their messages.
        if matches!(self.style, Style::Rumor { .. }) {
            return Ok(());
        }
        let small = Self { nodes: 30, ..self };
        let on_wire = small.message_bytes() + 90.0 * (small.message_bytes() / 1448.0).ceil();
        let cpu_s = 2e-6 * f64::from(small.message_cpu_us);
        let expected = 1.0 / (small.coverage() * small.copies() * cpu_s.max(on_wire / small.nic));
        let [least, most] = small.idontwant_factors(if cpu_s > 0.0 { 1.0 } else { 154.0 / on_wire });
        // A node of a mesh that falls behind receives a copy from each of its peers.
        let of_laggard = if small.style == Style::EagerPush { 1.0 } else { small.copies() / f64::from(small.peers) };
        // The window has so few updates that chance matters.
        let duration_ms = (4e5 / expected).max(40.0 * f64::from(small.delay_ms)).ceil();
        for seed in 1..=2 {
            let run = format!("run = {{ warmup = '0s', duration = '{duration_ms}ms', seed = {seed} }}");
            let (document, config) = small.run(&format!("load = {{ stream = true, rate = 'auto' }}\n{run}"))?;
            let own = number(small.own(&document["curves"]), "/max_throughput");
            let is_near = (0.85 * of_laggard / most..1.15 / least).contains(&(own / expected));
            require("max throughput", is_near, &config, || format!("{own}, not {expected}"))?;
            let best = document["findings"]["best"][0]["at"].as_object().and_then(|at| at.values().next());
            let is_best = best == Some(&small.peers.to_string().into());
            require("verdict", is_best, &config, || format!("the best is {best:?}, not {}", small.peers))?;
        }
        Ok(())
    }
}

/// A draw runs several curves, and so stands for this many seeds of the other laws.
const SEEDS_PER_DRAW: usize = 8;
