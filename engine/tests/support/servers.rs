//! etcd and `ZooKeeper` on loopback, as their owner would run them.
//!
//! `QUORUMBENCH_TEST_ZOOKEEPER` names another jar than Debian's, and `PATH` decides about etcd.

use std::cell::RefCell;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{env, fs};

use quorumbench_testing::{skip, wait_until};
use serde_json::Value as Json;

use super::desk::{Desk, Said};

/// A process that ends with its owner.
pub struct Server(Child);

/// The members of etcd, with their data in a desk's folder.
pub struct Etcd {
    pub desk: Desk,
    /// The address for clients of each member, with its scheme.
    pub endpoints: Vec<String>,
    peers: Vec<String>,
    flags: Vec<String>,
    members: RefCell<Vec<Option<Server>>>,
}

/// A standalone `ZooKeeper`.
pub struct ZooKeeper {
    pub desk: Desk,
    pub address: String,
    _server: Server,
}

pub fn are_installed() -> bool {
    let has = |program, argument| Command::new(program).arg(argument).output().is_ok();
    let are_installed = has("etcd", "--version") && has("etcdctl", "version") && Path::new(&zookeeper_jar()).exists();
    if !are_installed {
        skip("systems", "etcd, etcdctl or ZooKeeper is not installed");
    }
    are_installed
}

pub fn zookeeper_jar() -> String {
    env::var("QUORUMBENCH_TEST_ZOOKEEPER").unwrap_or_else(|_| "/usr/share/java/zookeeper.jar".into())
}

/// Returns an address on a loopback address of this process's own, with a port that no other test has got.
pub fn free_address() -> String {
    static NEXT_PORT: std::sync::atomic::AtomicU16 = std::sync::atomic::AtomicU16::new(20_000);
    let host = format!("127.40.{}.1", std::process::id() % 256);
    let next = || format!("{host}:{}", NEXT_PORT.fetch_add(1, std::sync::atomic::Ordering::Relaxed));
    std::iter::repeat_with(next).find(|address| TcpListener::bind(address).is_ok()).expect("a port")
}

impl Server {
    /// Starts a program in a desk's folder, and waits until it listens at `address`.
    pub fn start(desk: &Desk, command: &mut Command, address: &str) -> Self {
        let child = command.current_dir(&desk.folder).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let server = Self(child.expect("it starts"));
        wait_until("the server listens", || TcpStream::connect(address).is_ok());
        server
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Etcd {
    /// Starts so many members of a `program`, and writes the key `other`.
    pub fn start(desk: Desk, (program, count): (&str, usize), scheme: &str, flags: &[&str]) -> Self {
        let endpoints = (0..count).map(|_| format!("{scheme}://{}", free_address())).collect();
        let peers = (0..count).map(|_| format!("http://{}", free_address())).collect();
        let flags = flags.iter().map(ToString::to_string).collect();
        let cluster = Self { desk, endpoints, peers, flags, members: RefCell::new((0..count).map(|_| None).collect()) };
        (0..count).for_each(|id| cluster.launch(id, program, "new"));
        wait_until("the cluster serves", || cluster.etcdctl("put other 1").is_some());
        cluster
    }

    pub fn plain(config: &str, count: usize, flags: &[&str]) -> Self {
        Self::start(Desk::new(config), ("etcd", count), "http", flags)
    }

    pub fn add_learner(&mut self) {
        let (id, peer) = (self.peers.len(), format!("http://{}", free_address()));
        wait_until("it is added", || self.etcdctl(&format!("member add m{id} --learner --peer-urls={peer}")).is_some());
        self.peers.push(peer);
        self.endpoints.push(format!("http://{}", free_address()));
        self.members.borrow_mut().push(None);
        self.launch(id, "etcd", "existing");
        wait_until("it has joined", || self.status(id).is_some());
    }

    /// Starts a member, or replaces it by one of another program.
    pub fn launch(&self, id: usize, program: &str, state: &str) {
        self.kill(id);
        let all: Vec<String> = self.peers.iter().enumerate().map(|(id, peer)| format!("m{id}={peer}")).collect();
        let mut command = Command::new(program);
        command.args(
            ["listen-client-urls", "advertise-client-urls"].map(|flag| format!("--{flag}={}", self.endpoints[id])),
        );
        command.args(
            ["listen-peer-urls", "initial-advertise-peer-urls"].map(|flag| format!("--{flag}={}", self.peers[id])),
        );
        command.args([format!("--name=m{id}"), format!("--initial-cluster={}", all.join(","))]);
        command.arg(format!("--initial-cluster-state={state}")).args(["--bcrypt-cost=4", "--pre-vote=true"]);
        command.args(&self.flags).env("ETCD_UNSUPPORTED_ARCH", "arm64");
        self.members.borrow_mut()[id] = Some(Server::start(&self.desk, &mut command, self.address(id)));
    }

    pub fn kill(&self, id: usize) {
        self.members.borrow_mut()[id] = None;
    }

    pub fn signal(&self, id: usize, signal: rustix::process::Signal) {
        super::desk::signal(&self.members.borrow()[id].as_ref().expect("it runs").0, signal);
    }

    /// Returns the most memory that a member has had resident.
    pub fn peak_rss_bytes(&self, id: usize) -> u64 {
        let process = self.members.borrow()[id].as_ref().expect("it runs").0.id();
        let status = fs::read_to_string(format!("/proc/{process}/status")).expect("it runs");
        let kib = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB")).expect("a peak");
        kib.trim().parse::<u64>().expect("a number") << 10
    }

    /// Returns a member's `HOST:PORT`.
    pub fn address(&self, id: usize) -> &str {
        self.endpoints[id].rsplit('/').next().expect("an address")
    }

    /// Returns the override that names all members.
    pub fn setting(&self) -> String {
        format!("etcd.endpoints={}", self.endpoints.join(","))
    }

    /// Returns the output of a command that succeeds.
    pub fn etcdctl(&self, words: &str) -> Option<String> {
        self.etcdctl_at(&self.endpoints.join(","), words)
    }

    pub fn status(&self, id: usize) -> Option<Json> {
        let mut all: Json =
            serde_json::from_str(&self.etcdctl_at(&self.endpoints[id], "endpoint status -w json")?).ok()?;
        Some(all[0]["Status"].take())
    }

    pub fn leader(&self) -> usize {
        let leads =
            |&id: &usize| self.status(id).is_some_and(|status| status["leader"] == status["header"]["member_id"]);
        std::iter::repeat(0..self.peers.len()).flatten().find(leads).expect("it is elected in the end")
    }

    /// Waits until a member has applied so many further writes.
    pub fn wait_for_writes(&self, id: usize, writes: u64) {
        let revision = || self.status(id).and_then(|status| status["header"]["revision"].as_u64());
        let mut first = None;
        wait_until("the load goes on", || revision().is_some_and(|now| now >= *first.get_or_insert(now) + writes));
    }

    fn etcdctl_at(&self, endpoints: &str, words: &str) -> Option<String> {
        let mut command = Command::new("etcdctl");
        command.args(["--endpoints", endpoints, "--command-timeout=20s"]).args(words.split(' '));
        if endpoints.starts_with("https") {
            command.args(["--cacert=ca.pem", "--cert=own.pem", "--key=own.key"]);
        }
        let said = Said::from(command.current_dir(&self.desk.folder).output().expect("it starts"));
        (said.code == Some(0)).then_some(said.out)
    }
}

impl ZooKeeper {
    /// Starts it with a heap of this size, and with further lines in its `zoo.cfg`. It ends if the heap is full.
    pub fn start(config: &str, heap_mib: u64, lines: &str) -> Self {
        let (desk, address) = (Desk::new(config), free_address());
        let (host, port) = address.split_once(':').expect("a port");
        let usual = format!("dataDir=data\nclientPortAddress={host}\nclientPort={port}\nadmin.enableServer=false");
        fs::write(desk.path("zoo.cfg"), format!("{usual}\nforceSync=no\n{lines}")).expect("written");
        let mut command = Command::new("java");
        // On a small machine, the JVM would choose a collector that wastes less.
        command.arg(format!("-Xmx{heap_mib}m")).arg("-XX:+UseG1GC");
        command.args(["-XX:-UsePerfData", "-XX:+ExitOnOutOfMemoryError", "-cp", &zookeeper_jar()]);
        command.args(["org.apache.zookeeper.server.quorum.QuorumPeerMain", "./zoo.cfg"]);
        let server = Server::start(&desk, &mut command, &address);
        let zookeeper = Self { desk, address, _server: server };
        wait_until("it serves", || zookeeper.serves());
        zookeeper
    }

    pub fn serves(&self) -> bool {
        let Ok(mut socket) = TcpStream::connect(&self.address) else { return false };
        let mut text = String::new();
        // A server that is still starting may neither answer nor close the connection.
        socket.set_read_timeout(Some(Duration::from_secs(1))).expect("an option");
        socket.write_all(b"srvr").and_then(|()| socket.read_to_string(&mut text)).is_ok() && text.contains("Mode")
    }

    /// Returns all that its own client prints for these commands.
    pub fn client(&self, commands: &[&str]) -> String {
        fs::write(self.desk.path("commands"), commands.join("\n") + "\nquit\n").expect("written");
        let mut command = Command::new("java");
        command.args(["-XX:-UsePerfData", "-cp", &zookeeper_jar(), "org.apache.zookeeper.ZooKeeperMain"]);
        command
            .args(["-server", &self.address])
            .stdin(fs::File::open(self.desk.path("commands")).expect("it is there"));
        super::desk::all_text(&command.output().expect("it starts"))
    }
}
