//! A running cluster of three members in this process, which speak both `lines` and HTTP. Only the leader takes commands.

use std::collections::BTreeMap;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

use quorumbench_testing::wait_until;

pub(super) const PASSWORD: &str = "s3cret/\"token\"&more";

pub(super) struct MockCluster {
    state: Arc<Mutex<State>>,
    pub(super) members: Vec<String>,
    /// An address that gives each new connection to the next member.
    pub(super) balancer: String,
}

#[derive(Default)]
pub(super) struct State {
    /// `None` during an election.
    pub(super) leader: Option<usize>,
    term: u64,
    pub(super) values: BTreeMap<String, String>,
    /// The key of each write, in their order.
    pub(super) writes: Vec<String>,
    pub(super) refusals: usize,
    pub(super) connections: usize,
    /// The time of each key's last write.
    written_at: BTreeMap<String, Instant>,
    pub(super) flaw: Flaw,
    /// The values of a leader that does not know of its successor. Connections from before that election still reach it.
    deposed: Option<BTreeMap<String, String>>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Flaw {
    #[default]
    None,
    LacksDelete,
    IgnoresDelete,
    /// The reply to every tenth write is an error with the head of its request.
    EchoesHead,
    /// The writes of three keys in ten are refused.
    LacksShard,
    /// Each write is answered as if its credentials were wrong.
    DeniesWrites,
}

/// The time after which a follower has a write.
pub(super) const LAG: Duration = Duration::from_millis(200);

impl MockCluster {
    /// Starts a cluster whose last member leads, and which has the key `own`.
    pub(super) fn start(flaw: Flaw) -> Self {
        let values = BTreeMap::from([("own".into(), "data".into())]);
        let state = Arc::new(Mutex::new(State { leader: Some(2), term: 1, values, flaw, ..State::default() }));
        let listen = |members: Vec<usize>| {
            let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
            let (address, state) = (listener.local_addr().expect("an address").to_string(), Arc::clone(&state));
            thread::spawn(move || {
                for (stream, member) in listener.incoming().flatten().zip(members.into_iter().cycle()) {
                    let state = Arc::clone(&state);
                    thread::spawn(move || serve(&stream, member, &state));
                }
            });
            address
        };
        Self { members: (0..3).map(|member| listen(vec![member])).collect(), balancer: listen(vec![0, 1, 2]), state }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic")
    }

    pub(super) fn await_writes(&self, count: usize) {
        let goal = self.state().writes.len() + count;
        wait_until("the cluster gets writes", || self.state().writes.len() >= goal);
    }

    /// Elects a member, which lacks the last `lost` writes.
    pub(super) fn elect(&self, member: usize, lost: usize) {
        let state = &mut *self.state();
        for key in state.writes.iter().rev().take(lost) {
            state.values.remove(key);
        }
        state.leader = Some(member);
        state.term += 1;
    }

    /// Elects a leader at the same address, as behind a balancer that leaves open connections with the old one.
    pub(super) fn elect_unnoticed(&self) {
        let state = &mut *self.state();
        state.deposed = Some(state.values.clone());
    }

    #[track_caller]
    pub(super) fn assert_unchanged(&self) {
        assert_eq!(self.state().values.keys().collect::<Vec<_>>(), ["own"]);
    }
}

impl State {
    /// Returns a reply of `lines` without its id.
    fn handle(&mut self, member: usize, verb: &str, key: &str, value: &str) -> String {
        let leads = self.leader == Some(member);
        match verb {
            "status" => format!("ok {} {} 0", if leads { "leader" } else { "follower" }, self.term),
            "put" | "get" | "delete" if !leads => {
                self.refusals += 1;
                "refused not the leader".into()
            }
            "put" if self.flaw == Flaw::LacksShard && key.ends_with(['0', '3', '6']) => {
                self.refusals += 1;
                "refused the shard is down".into()
            }
            "put" if self.flaw == Flaw::DeniesWrites => {
                self.refusals += 1;
                "denied".into()
            }
            "stale" if !leads && self.written_at.get(key).is_some_and(|at| at.elapsed() < LAG) => "ok ".into(),
            "put" => {
                self.written_at.insert(key.into(), Instant::now());
                self.values.insert(key.into(), value.into());
                self.writes.push(key.into());
                let fails = self.flaw == Flaw::EchoesHead && self.writes.len().is_multiple_of(10);
                if fails { "failed".into() } else { "ok".into() }
            }
            "get" | "stale" => format!("ok {}", self.values.get(key).map_or("", String::as_str)),
            "delete" if self.flaw == Flaw::IgnoresDelete => "ok".into(),
            "delete" if self.flaw != Flaw::LacksDelete => {
                self.values.remove(key);
                "ok".into()
            }
            _ => "failed no such verb".into(),
        }
    }
}

fn serve(mut stream: &TcpStream, member: usize, state: &Mutex<State>) -> io::Result<()> {
    stream.set_nodelay(true)?;
    state.lock().expect("no panic").connections += 1;
    let is_old = state.lock().expect("no panic").deposed.is_none();
    let handle = |verb: &str, key: &str, value: &str| {
        let state = &mut *state.lock().expect("no panic");
        let Some(deposed) = state.deposed.take_if(|_| is_old) else { return state.handle(member, verb, key, value) };
        let values = std::mem::replace(&mut state.values, deposed);
        let reply = state.handle(member, verb, key, value);
        state.deposed = Some(std::mem::replace(&mut state.values, values));
        reply
    };
    let mut reader = BufReader::new(stream);
    while let Some(Ok(line)) = (&mut reader).lines().next() {
        let words: Vec<&str> = line.split(' ').chain([""]).collect();
        if words[2] != "HTTP/1.1" {
            stream.write_all(format!("{} {}\n", words[0], handle(words[1], words[2], words[3])).as_bytes())?;
            continue;
        }
        let head: Vec<String> =
            (&mut reader).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
        let header = |name| head.iter().find_map(|line| line.strip_prefix(name));
        let mut value = String::new();
        let length = header("Content-Length: ").map_or(0, |length| length.parse().expect("a number"));
        (&mut reader).take(length).read_to_string(&mut value)?;
        let (verb, key) = words[1][1..].split_once('/').unwrap_or((&words[1][1..], ""));
        let is_admitted = header("X-Token: ") == Some(PASSWORD);
        let reply = if is_admitted { handle(verb, key, &value) } else { "denied".into() };
        let (outcome, text) = reply.split_once(' ').unwrap_or((&reply, ""));
        let (code, body) = match outcome {
            "ok" => (200, format!("{{\"result\":\"{text}\"}}")),
            "refused" => (307, String::new()),
            "denied" => (403, format!("unknown token {:?}", header("X-Token: "))),
            _ => (400, format!("bad request {head:?}")),
        };
        stream.write_all(format!("HTTP/1.1 {code} X\r\nContent-Length: {}\r\n\r\n{body}", body.len()).as_bytes())?;
    }
    Ok(())
}
