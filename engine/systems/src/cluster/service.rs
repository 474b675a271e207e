//! State that the conductor shares with the clients of a system: its addresses, and what its members say of themselves.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::{Condvar, Mutex};
use quorumbench_config::spec::{Point, ReadsMode, size_text};
use quorumbench_harness::cluster::reports::control::Control;
use quorumbench_harness::cluster::reports::event::EventKind;
use quorumbench_harness::cluster::reports::system::{MemberRecords, RecordedOperation, RequestCounts};
use quorumbench_protocols::{Nanos, NodeId};
use rustc_hash::FxHashMap;

use super::board::{FIRST_QUESTIONS, StatusBoard};
use super::guard::Guard;
use super::recovery::Recovery;
use super::write_samples::WriteSamples;
use crate::adapter::address::MemberAddress;
use crate::adapter::connection::MemberConnection;
use crate::adapter::growth::{KeyLayout, KeyNumbers, UNWRITTEN_KEY};
use crate::adapter::pool::{NewSession, PoolSize, most_connections};
use crate::adapter::topology::Directory;
use crate::adapter::values::value_with;
use crate::adapter::{MemberStatus, SystemReply, SystemRequest, SystemSession, SystemSettings};
use crate::described::database::{Database, ReadPreference};
use crate::described::encoding::sample_value;
use crate::info::SystemInfo;

/// A running system. A thread for each member [polls](Self::poll) its status.
#[derive(Debug)]
pub(super) struct Service {
    pub(super) point: Point,
    /// True for a running cluster. The point would search its settings for that, which is too slow for each command.
    pub(super) is_attached: bool,
    pub(super) info: SystemInfo,
    /// True if the run has chosen the size of the pool.
    pub(super) has_auto_pool: bool,
    /// The clients of this process, in the order of their drivers.
    pub(super) clients: Vec<NodeId>,
    /// For each client, the members that a partition between hosts keeps from it, as bits.
    pub(super) unreachable: Vec<AtomicU64>,
    pub(super) settings: SystemSettings,
    pub(super) addresses: Vec<MemberAddress>,
    pub(super) layout: KeyLayout,
    /// `None` unless the run must remove its keys one by one.
    pub(super) key_numbers: Option<Mutex<KeyNumbers>>,
    /// The keys of the trial and the warm-up, which the load never meets.
    pub(super) scratch: KeyLayout,
    pub(super) control: Control,
    pub(super) board: Mutex<StatusBoard>,
    /// The primaries of a sharded cluster, or the one that Sentinels name.
    pub(super) directory: Arc<Directory>,
    pub(super) read_preference: ReadPreference,
    pub(super) guard: Guard,
    pub(super) recovery: Mutex<Recovery>,
    /// The time after which a request will get no response, if the system is known to lose some.
    pub(super) lost_after: OnceLock<Duration>,
    /// The time in which members are asked often.
    hurry: Mutex<Range<Instant>>,
    hurried: Condvar,
    is_closed: AtomicBool,
    /// Set once the system may hold a key of the run.
    pub(super) has_keys: AtomicBool,
    /// The end of the keys that clients have tried to insert; 0 without any.
    pub(super) inserted_until: AtomicU64,
    /// The version of each key that was written before the load, if the load compares versions.
    pub(super) first_versions: Mutex<FxHashMap<u64, u64>>,
    /// The operations of clients that have ended, if the run is checked or has watchers.
    pub(super) history: Mutex<Vec<RecordedOperation>>,
    /// The first values that were read although the load writes none like them, each with its hash.
    pub(super) foreign_values: Mutex<Vec<(u64, Bytes)>>,
    /// The number of values that the conductor has written.
    own_values: AtomicU64,
    /// The counts of clients that have ended.
    pub(super) counts: Mutex<RequestCounts>,
    /// The error of the last command in the window that failed for good; in a running cluster, the last of any.
    pub(super) last_error: Mutex<Option<String>>,
    /// The measurements by member of clients that have ended.
    pub(super) by_member: Mutex<MemberRecords>,
    /// The writes that are sought at the replicas; unset unless staleness is measured.
    pub(super) samples: OnceLock<WriteSamples>,
    /// The first error that has stopped the load, with its time.
    failure: OnceLock<(Nanos, String)>,
    /// The memory of the operations and events that are kept for the check.
    recorded_bytes: AtomicU64,
    max_recorded_bytes: u64,
}

impl Service {
    pub(super) fn new(
        point: &Point,
        info: SystemInfo,
        addresses: Vec<MemberAddress>,
        run: u64,
        control: &Control,
    ) -> Self {
        let layout = KeyLayout::new(point, info, run);
        let removes_each_key = point.is_attached() && point.has_own_wire();
        // A load balancer may keep a connection to a member that is gone. A driver has timeouts of its own.
        let has_timeout = removes_each_key && !point.has_driver();
        Self {
            point: point.clone(),
            is_attached: point.is_attached(),
            info,
            has_auto_pool: point.auto_connections().is_some(),
            clients: (point.replica_nodes()..point.nodes()).map(|node| NodeId(node as u32)).collect(),
            unreachable: (0..point.load.clients).map(|_| AtomicU64::new(0)).collect(),
            settings: SystemSettings { absent_key: layout.path(UNWRITTEN_KEY), ..SystemSettings::of(point) },
            board: Mutex::new(StatusBoard::new(addresses.len(), point.is_attached())),
            addresses,
            layout,
            key_numbers: removes_each_key.then(|| Mutex::new(KeyNumbers::new(point.preloaded_keys()))),
            scratch: KeyLayout { folders: 1, ..KeyLayout::new(point, info, !run) },
            control: control.clone(),
            directory: Arc::default(),
            read_preference: ReadPreference::of(point).unwrap_or(ReadPreference::Primary),
            guard: Guard::new(point, info),
            recovery: Mutex::default(),
            lost_after: if has_timeout { OnceLock::from(MAX_RESPONSE_TIME) } else { OnceLock::new() },
            hurry: Mutex::new(Instant::now()..Instant::now()),
            hurried: Condvar::new(),
            is_closed: AtomicBool::new(false),
            has_keys: AtomicBool::new(false),
            inserted_until: AtomicU64::new(0),
            first_versions: Mutex::default(),
            history: Mutex::default(),
            foreign_values: Mutex::default(),
            own_values: AtomicU64::new(0),
            counts: Mutex::default(),
            last_error: Mutex::default(),
            by_member: Mutex::default(),
            samples: OnceLock::new(),
            failure: OnceLock::new(),
            recorded_bytes: AtomicU64::new(0),
            max_recorded_bytes: if point.lasts_until_stopped() { MAX_RECORDED_BYTES } else { u64::MAX },
        }
    }

    pub(super) fn connect(&self, member: usize) -> io::Result<MemberConnection> {
        self.open(self.settings_for(member), self.pool())
    }

    /// Connects for the conductor's own requests, to which the load's settings for reads do not apply.
    pub(super) fn connect_for_upkeep(&self, member: usize) -> io::Result<MemberConnection> {
        let settings = SystemSettings { is_for_upkeep: true, reads_at_followers: false, ..self.settings_for(member) };
        self.open(settings, self.pool())
    }

    /// Connects a client for its commands. Its share of a pool opens before the load, and on demand after a fault.
    pub(super) fn connect_client(&self, member: usize, client: NodeId) -> io::Result<MemberConnection> {
        let clients = self.point.load.clients;
        let is_spared = self.info.needs_leader && !self.reads_at_followers() && self.entry().0 != Some(member);
        let is_fresh = self.point.connects_for_each_command();
        let share = |all: PoolSize| PoolSize {
            connections: (all.connections + client.0 as usize % clients) / clients,
            opens_at_once: self.control.window().is_none() && !is_spared && !is_fresh,
            is_fresh,
            fails_fast: !self.point.load.retries,
            ..all
        };
        self.open(self.settings_for(member), self.pool().map(share))
    }

    fn open(&self, settings: SystemSettings, pool: Option<PoolSize>) -> io::Result<MemberConnection> {
        let (adapter, member) = (self.info.adapter, settings.member);
        match pool {
            Some(size) if self.board.lock().is_routed => {
                let new_sessions = move |address: &MemberAddress, is_asking| -> NewSession {
                    let settings = SystemSettings { is_asking, ..for_node(&settings, address) };
                    Box::new(move || adapter.session(&settings))
                };
                MemberConnection::open_router(self.directory.clone(), Rc::new(new_sessions), size)
            }
            Some(size) => {
                MemberConnection::open_pool(&self.addresses[member], Box::new(move || adapter.session(&settings)), size)
            }
            None => MemberConnection::open(&self.addresses[member], adapter.session(&settings)),
        }
    }

    /// Returns the connections of all clients to one member; `None` if one connection carries all of a client's requests.
    pub(super) fn pool(&self) -> Option<PoolSize> {
        let key = self.info.facts.connections_key?;
        let mut connections = most_connections(self.settings.own.count(key).ok()?).max(self.point.load.clients);
        // A pool that the run chooses leaves a quarter of a member's limit to replication and to the run's own requests.
        if self.has_auto_pool
            && let Some(limit) = self.board.lock().members.iter().filter_map(|it| it.status.max_connections).min()
        {
            connections = connections.min(limit - limit / 4).max(self.point.load.clients);
        }
        Some(PoolSize {
            connections,
            pipeline: self.point.pipeline(),
            opens_at_once: false,
            is_fresh: false,
            fails_fast: false,
            key,
        })
    }

    pub(super) fn database(&self) -> Option<Database> {
        self.info.description?.database()
    }

    /// Returns whether the run's keys are in a table or a collection, which it can drop.
    pub(super) fn has_table(&self) -> bool {
        matches!(self.database(), Some(Database::Postgres | Database::MongoDb))
    }

    /// Returns the endpoints that serve, and do not lead; none while the leader is unknown.
    pub(super) fn replicas(&self) -> Vec<usize> {
        let board = self.board.lock();
        board.serving().filter(|&id| board.leader.is_some() && !board.members[id].status.leads).collect()
    }

    pub(super) fn reads_at_followers(&self) -> bool {
        let reads = &self.point.reads;
        self.point.read_share() > 0.0
            && (reads.followers || reads.mode == ReadsMode::Stale || self.read_preference != ReadPreference::Primary)
    }

    /// Returns the node from whose network a member is reached without an emulated link.
    pub(super) fn node_beside(&self, member: usize) -> NodeId {
        NodeId(if self.settings.drivers.is_empty() { member } else { self.point.replica_nodes() } as u32)
    }

    /// Connects as the system's own client does: requests wait for a leader, and its timeouts apply. A client with a
    /// driver reaches all members through its own.
    pub(super) fn connect_natively(&self, member: usize, client: NodeId) -> io::Result<MemberConnection> {
        let settings = SystemSettings { is_native: true, ..self.settings_for(member) };
        let driver = self.clients.iter().zip(&self.settings.drivers).find(|(id, _)| **id == client).map(|(_, it)| it);
        let driver = driver.map(|&address| MemberAddress::fixed(self.addresses[member].name.clone(), address));
        let address = driver.as_ref().unwrap_or(&self.addresses[member]);
        let connection = MemberConnection::open(address, self.info.adapter.session(&settings))?;
        // gRPC gives the timeout of its pings to TCP too.
        if let Some(keepalive) = settings.keepalive() {
            connection.set_user_timeout(keepalive.timeout)?;
        }
        Ok(connection)
    }

    /// Stops the load because of an error. The clients live on, so that their measurements are kept.
    pub(super) fn fail(&self, error: &io::Error) {
        self.failure.get_or_init(|| (self.control.clock().now(), error.to_string()));
    }

    pub(super) fn failed_at(&self) -> Option<Nanos> {
        self.failure.get().map(|&(at, _)| at)
    }

    pub(super) fn failure(&self) -> Option<io::Error> {
        self.failure.get().map(|(_, message)| io::Error::other(message.clone()))
    }

    /// Counts memory of the history, and stops a point without an end before that fills this machine.
    ///
    /// With `--check` or watchers, the history takes about 100 bytes for each request. Besides the history, a drill
    /// keeps 16 bytes for each millisecond and a small histogram for every 50 ms.
    pub(super) fn count_recorded(&self, bytes: usize) {
        if self.recorded_bytes.fetch_add(bytes as u64, Ordering::Relaxed) > self.max_recorded_bytes {
            self.fail(&io::Error::other(format!(
"the run stops because its history has reached {} of memory; lower the rate, or run without --check and watchers", size_text(MAX_RECORDED_BYTES))));
        }
    }

    /// Returns an operation as a read of this value, and keeps a value that the check could not quote otherwise.
    pub(super) fn read_of(&self, value: Option<&Bytes>, operation: RecordedOperation) -> RecordedOperation {
        let read = RecordedOperation { is_write: false, ..operation }.with_value(value.map(|value| &value[..]));
        if let Some((hash, value)) = read.value.zip(value)
            && *value != value_with(read.value_head, value.len())
        {
            let mut values = self.foreign_values.lock();
            if values.len() < MAX_FOREIGN_VALUES && values.iter().all(|(other, _)| *other != hash) {
                values.push((hash, value.clone()));
            }
        }
        read
    }

    /// Returns a value that no key has yet. A store may acknowledge a write at once if that changes nothing.
    pub(super) fn new_value(&self) -> Vec<u8> {
        sample_value(self.own_values.fetch_add(1, Ordering::Relaxed) + 1)
    }

    /// Returns the number of keys that the run must remove one by one.
    pub(super) fn written_keys(&self) -> u64 {
        self.key_numbers.as_ref().map_or(0, |numbers| numbers.lock().end())
    }

    pub(super) fn settings_for(&self, member: usize) -> SystemSettings {
        SystemSettings { member, origin: self.addresses[member].origin(), ..self.settings.clone() }
    }

    /// Returns the member that takes writes, and the number of its changes so far. Without the leader among the endpoints, it
    /// is one that forwards them. A router takes them whichever member it is opened for.
    pub(super) fn entry(&self) -> (Option<usize>, u64) {
        let mut board = self.board.lock();
        let entry = match board.leader {
            _ if board.is_routed => Some(0),
            // A single address may be a load balancer.
            None if self.info.needs_leader && self.addresses.len() > 1 => None,
            None if self.is_attached => board.forwarder(self.control.clock().now()),
            leader => leader,
        };
        (entry, board.changes)
    }

    /// Returns true for a drill whose endpoints may all be load balancers. The built-in systems acknowledge nothing that a new leader
    /// lacks.
    pub(super) fn may_hide_a_leader(&self) -> bool {
        let board = self.board.lock();
        let members = &board.members;
        let may_be_balanced =
            members.len() == 1 || members.iter().all(|member| member.status.leads || member.is_shared);
        !board.is_routed && self.point.observes_faults() && self.point.has_own_wire() && may_be_balanced
    }

    /// Returns whether the run has injected a fault, or cannot know of the faults because the cluster is a user's own.
    pub(super) fn may_have_fault(&self) -> bool {
        self.is_attached || self.recovery.lock().fault_at.is_some()
    }

    /// Shortens the pause between two questions to each member, for a while.
    pub(super) fn hurry(&self) {
        let now = Instant::now();
        let mut hurry = self.hurry.lock();
        if std::mem::replace(&mut hurry.end, now + HURRY) < now {
            hurry.start = now;
            self.hurried.notify_all();
        }
    }

    pub(super) fn is_hurried(&self) -> bool {
        Instant::now() < self.hurry.lock().end
    }

    /// Returns whether the leader has room to queue further writes for its followers. If that runs short, it asks them more often,
    /// since they may only seem to be behind.
    pub(super) fn poll_queue_room(&self, now: Nanos) -> bool {
        let share = self.guard.queue_share(now);
        if share > HURRY_QUEUE_SHARE {
            self.hurry();
            self.hurry.lock().start = Instant::now();
        }
        share < 1.0
    }

    pub(super) fn hand_over(&self, from: usize, to: usize) {
        self.board.lock().members[from].successor = Some(to);
        self.hurry();
    }

    /// Ends all calls of [`poll`](Self::poll).
    pub(super) fn close(&self) {
        let _pausing = self.hurry.lock();
        self.is_closed.store(true, Ordering::Relaxed);
        self.hurried.notify_all();
    }

    /// Notes the news of a member, and the election that they show.
    pub(super) fn note(&self, member: usize, news: io::Result<MemberStatus>) {
        let mut board = self.board.lock();
        let elected = board.note(self.control.clock().now(), member, news);
        if let Some(leader) = elected.filter(|_| !self.control.stopped()) {
            self.control.note(EventKind::Leader, NodeId(leader as u32));
        }
    }

    /// Asks a member for its status again and again, until the service is closed.
    pub(super) fn poll(&self, member: usize) {
        let (mut connection, mut told) = (None, None);
        // A database shows a write only some time after its answer, so its size counts for the writes before that time.
        let mut readings = [(Instant::now(), 0); 2];
        let mut resolved_at = Instant::now();
        for asked in 0.. {
            if readings[1].0.elapsed() >= SIZE_DELAY {
                readings = [readings[1], (Instant::now(), self.guard.settled_bytes())];
            }
            // A balancer shows its members only to new connections.
            let may_be_cut_off = self.key_numbers.is_some() && self.is_of_no_use(member);
            connection.take_if(|_| self.is_attached && asked < FIRST_QUESTIONS || may_be_cut_off);
            self.board.lock().members[member].asked_at = Some(self.control.clock().now());
            let checkpoint = self.guard.checkpoint(self.control.clock().now());
            let is_reused = connection.is_some();
            let mut status = self.ask(member, &mut connection);
            // A server may close a connection at any time. That says nothing about its role.
            if is_reused && status.as_ref().is_err_and(is_disconnect) {
                status = self.ask(member, &mut connection);
            }
            self.guard.note_progress(member, checkpoint, &status);
            if let Ok(MemberStatus { topology: Some(topology), term, .. }) = &status
                && (topology.own.is_some() || self.board.lock().is_routed)
            {
                self.directory.note(&self.addresses[member], *term, topology);
            }
            if let Some(status) = status.as_mut().ok().filter(|status| !status.is_learner) {
                let told = told.get_or_insert_with(|| self.ask_limits(member));
                self.guard.note(member, status, told, readings[0].1);
                if status.version.is_empty() {
                    status.version.clone_from(&told.version);
                }
            }
            let is_slow = status.as_ref().is_err_and(|error| error.kind() == ErrorKind::TimedOut);
            let is_unreachable = status.as_ref().is_err_and(|error| error.kind() != ErrorKind::Other);
            let is_down = !self.board.lock().members[member].status.serves;
            // A leader that is merely slow stays one until another is elected.
            let is_news = !is_slow || (self.is_attached || is_down) && !self.is_closed();
            // The end of a driver says nothing about the members.
            let is_of_driver = self.point.has_driver()
                && self.control.window().is_some()
                && status
                    .as_ref()
                    .is_err_and(|error| is_disconnect(error) || error.kind() == ErrorKind::ConnectionRefused);
            if is_news && !is_of_driver {
                self.note(member, status);
            }
            if is_unreachable && !self.is_closed() {
                self.addresses[member].try_next();
                self.resolve(member, &mut resolved_at);
            }
            if !self.pause(member) {
                return;
            }
        }
    }

    /// Returns whether the last status of an endpoint was that of a member which takes no commands.
    fn is_of_no_use(&self, member: usize) -> bool {
        let board = self.board.lock();
        let needs_leader = self.info.needs_leader && self.addresses.len() == 1;
        let status = &board.members[member].status;
        !board.is_routed && (!status.serves || needs_leader && !status.leads)
    }

    /// Looks a member's name up, unless that was done a moment ago. Only the pollers do so, because it would block a client.
    ///
    /// While a member does not respond, its name is resolved up to four times a second. A member that returns at
    /// another address, as a Kubernetes pod does, therefore gets commands again.
    fn resolve(&self, member: usize, resolved_at: &mut Instant) {
        if resolved_at.elapsed() >= RESOLVE_PAUSE {
            self.addresses[member].resolve();
            *resolved_at = Instant::now();
        }
    }

    /// Waits for the time of the next question. Returns false if the service is closed.
    pub(super) fn pause(&self, member: usize) -> bool {
        // Each login costs a member a tenth of a second, and a refused one may lock the user out.
        let is_refused = self.is_attached && self.board.lock().members[member].is_passed_over();
        let until = Instant::now() + if is_refused { REFUSED_PAUSE } else { Duration::ZERO };
        let mut hurry = self.hurry.lock();
        while !self.is_closed() {
            let slow_pause = if self.is_attached { self.info.status_pause } else { SIZE_DELAY };
            let fast_pause = (hurry.start.elapsed() / OUTAGE_PER_PAUSE).clamp(FAST_PAUSE, slow_pause);
            let pause = if Instant::now() < hurry.end { fast_pause } else { slow_pause };
            self.hurried.wait_for(&mut hurry, pause);
            if Instant::now() >= until {
                break;
            }
        }
        !self.is_closed()
    }

    fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Relaxed)
    }

    fn ask(&self, member: usize, kept: &mut Option<MemberConnection>) -> io::Result<MemberStatus> {
        let open = kept.take().and_then(|mut open| open.turn(true).is_ok().then_some(open));
        let session = || self.info.adapter.status_session(&self.settings_for(member));
        let mut connection = open.map_or_else(|| MemberConnection::open(&self.addresses[member], session()), Ok)?;
        let began = Instant::now();
        let peer = connection.peer();
        let mut resolved_at = began;
        let gives_up = &mut || {
            // The old address of a member that has moved may drop packets silently.
            self.resolve(member, &mut resolved_at);
            began.elapsed() > STATUS_PATIENCE
                || self.is_closed()
                || peer.is_some_and(|peer| self.addresses[member].has_left(peer))
        };
        let successor = self.board.lock().members[member].successor.take();
        if let Some(id) = successor.map(|successor| self.board.lock().members[successor].status.id) {
            connection.ask(&[SystemRequest::HandOver(id)], gives_up)?;
        }
        let mut reply = connection.ask(&[SystemRequest::Status], gives_up)?.remove(0);
        if reply == SystemReply::LoginExpired {
            reply = connection.ask(&[SystemRequest::Status], gives_up)?.remove(0);
        }
        *kept = Some(connection).filter(MemberConnection::is_ready);
        self.status_in(reply)
    }

    pub(super) fn status_in(&self, reply: SystemReply) -> io::Result<MemberStatus> {
        match reply {
            SystemReply::Status(status) => Ok(status),
            SystemReply::Refused(why) | SystemReply::Unknown(why) if self.point.has_driver() && self.is_attached => {
                Err(io::Error::new(ErrorKind::HostUnreachable, why))
            }
            SystemReply::Refused(why) | SystemReply::Unknown(why) => Err(io::Error::other(why)),
            SystemReply::Retry(why) => Err(io::Error::new(ErrorKind::ConnectionAborted, why)),
            SystemReply::LoginExpired => Err(io::Error::other("it rejects the authentication token that it issued")),
            SystemReply::Failed(why) => Err(io::Error::new(ErrorKind::PermissionDenied, why)),
            other => Err(io::Error::new(
                ErrorKind::PermissionDenied,
                format!("it responds with {other:?} instead of a status"),
            )),
        }
    }

    /// Returns the limits that a member of a user's cluster tells. Those that it does not tell stay unknown.
    fn ask_limits(&self, member: usize) -> MemberStatus {
        let address = self.addresses[member].without_alpn();
        let ask = |session: Box<dyn SystemSession>| {
            let began = Instant::now();
            let gives_up = &mut || began.elapsed() > STATUS_PATIENCE || self.is_closed();
            match MemberConnection::open(&address, session).ok()?.ask(&[SystemRequest::Status], gives_up).ok()?.pop()? {
                SystemReply::Status(status) => Some(status),
                _ => None,
            }
        };
        let questions = self.info.limit_questions.iter().filter(|_| self.is_attached);
        let answers = questions.filter_map(|question| ask(question(&self.settings_for(member))));
        let merged = answers.reduce(|first, next| MemberStatus {
            max_connections: first.max_connections.or(next.max_connections),
            heap_bytes: first.heap_bytes.or(next.heap_bytes),
            snapshot_bytes: first.snapshot_bytes.or(next.snapshot_bytes),
            ..first
        });
        merged.unwrap_or_default()
    }
}

/// Returns the settings of a session with a node that a member has named. It counts as an endpoint, so that the password reaches it in
/// plain text only if that is allowed.
pub(super) fn for_node(settings: &SystemSettings, address: &MemberAddress) -> SystemSettings {
    let mut settings = SystemSettings { origin: address.origin(), ..settings.clone() };
    if settings.is_attached() {
        settings.endpoints.extend(address.endpoint.clone());
    }
    settings
}

/// Returns whether an error only says that the member has closed a connection.
pub(super) fn is_disconnect(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::ConnectionAborted | ErrorKind::BrokenPipe
    )
}

const SIZE_DELAY: Duration = Duration::from_millis(250);
/// The pause between two questions to a member while a client waits. Each costs the member about as much as a read.
const FAST_PAUSE: Duration = Duration::from_millis(10);
/// The ratio of an outage's length to the pause between two questions. A long failover is then measured to half a percent, without
/// flooding the members.
const OUTAGE_PER_PAUSE: u32 = 200;
/// The number of keys of the trial and the warm-up.
pub(super) const SCRATCH_KEYS: u64 = 200;
/// The time after which a request that later ones have overtaken counts as lost, until the system has shown its usual latency.
pub(super) const MAX_RESPONSE_TIME: Duration = Duration::from_secs(10);
const REFUSED_PAUSE: Duration = Duration::from_secs(5);
const HURRY: Duration = Duration::from_millis(100);
const HURRY_QUEUE_SHARE: f64 = 0.5;
pub(super) const STATUS_PATIENCE: Duration = Duration::from_secs(5);
const RESOLVE_PAUSE: Duration = Duration::from_millis(250);
const MAX_RECORDED_BYTES: u64 = 512 << 20;
const MAX_FOREIGN_VALUES: usize = 256;
