//! A replicated store for the tests of descriptions, which they compile as a program of its own.
//!
//! Members share a log in one folder. The one that holds a lock there leads, and it responds only after a majority has echoed a
//! byte. The arguments are `WIRE SWITCHES CLIENT PEER PEERS`; a driver's are `driver none ADDRESS - CLIENTS`. Dots separate the
//! switches, each of which makes the store broken or odd in one way.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Read as _, Seek as _, SeekFrom, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::fs::OpenOptionsExt as _;
use std::process::{Child, Command};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, LazyLock, Mutex, MutexGuard, OnceLock, mpsc};
use std::time::{Duration, Instant};
use std::{env, thread};

static ARGUMENTS: LazyLock<Vec<String>> = LazyLock::new(|| env::args().skip(1).collect());
static STARTED_AT: LazyLock<Instant> = LazyLock::new(Instant::now);
/// The time of this member's election, with its term.
static ELECTED: OnceLock<(Instant, u64)> = OnceLock::new();
/// The entries that the log had when this member was restarted.
static RESTARTED_AFTER: OnceLock<usize> = OnceLock::new();
static STATE: LazyLock<Mutex<State>> = LazyLock::new(Mutex::default);
/// The last round that a request needs, and the last that each follower has echoed.
static ROUNDS: Mutex<(u64, Vec<u64>)> = Mutex::new((0, Vec::new()));
static ROUND_NEEDED: Condvar = Condvar::new();
static ROUND_ECHOED: Condvar = Condvar::new();
static CONNECTIONS: AtomicUsize = AtomicUsize::new(0);
static WRITES: AtomicU64 = AtomicU64::new(0);
static READS: AtomicU64 = AtomicU64::new(0);
static HAS_HUNG: AtomicBool = AtomicBool::new(false);

#[derive(Default)]
struct State {
    values: HashMap<String, String>,
    /// The values that reads get in place of the current ones.
    stale: HashMap<String, String>,
    applied: u64,
    log_bytes: u64,
}

fn main() -> io::Result<()> {
    let [wire, _, client, peer, _] = &ARGUMENTS[..] else { panic!("five arguments") };
    LazyLock::force(&STARTED_AT);
    match env::var("MOCK_ROLE").as_deref() {
        Ok("worker") => return echo(&TcpListener::bind(peer)?),
        Err(_) if has("supervised") => return in_own_session("server")?.wait().map(drop),
        _ => {}
    }
    if has("timer") {
        kernel::start_timer();
    }
    if has("ring") {
        kernel::open_ring();
    }
    if has("checkpoints") {
        thread::spawn(|| -> io::Result<()> {
            loop {
                File::create("checkpoint")?.sync_all()?;
                thread::sleep(Duration::from_millis(50));
            }
        });
    }
    if has("new-format") && fs::exists("started")? {
        return Err(io::Error::other("cannot read the log of version 1"));
    }
    if has("drops-old-entries") {
        File::create(shared("mixed"))?;
    }
    let alive = has("amnesia").then(forget_if_alone).transpose()?;
    if wire != "driver" {
        if fs::exists("started")? {
            RESTARTED_AFTER.get_or_init(|| fs::read_to_string(shared("log")).unwrap_or_default().lines().count());
        }
        File::create("started")?;
        if has("workers") {
            in_own_session("worker")?;
        } else {
            let listener = TcpListener::bind(peer)?;
            thread::spawn(move || echo(&listener));
        }
        thread::spawn(campaign);
    }
    if has("spins") {
        thread::spawn(|| {
            loop {
                std::hint::spin_loop();
            }
        });
    }
    serve(&TcpListener::bind(client)?, wire.starts_with("http")).map(|()| drop(alive))
}

/// Forgets the log and the term unless another member runs, as a store does that never reads its own. Returns the lock that shows this one runs.
fn forget_if_alone() -> io::Result<File> {
    let alive = File::create(shared("alive"))?;
    if alive.try_lock().is_ok() {
        File::create(shared("log"))?;
        File::create(shared("lock"))?;
    }
    alive.lock_shared().map(|()| alive)
}

fn has(switch: &str) -> bool {
    ARGUMENTS[1].split('.').any(|each| each == switch)
}

fn peers() -> impl Iterator<Item = &'static str> {
    ARGUMENTS[4].split(',').filter(|peer| *peer != ARGUMENTS[3])
}

/// Starts this program again, outside of its process group, as Postgres and Patroni do.
fn in_own_session(role: &str) -> io::Result<Child> {
    Command::new("setsid").arg(env::current_exe()?).args(&*ARGUMENTS).env("MOCK_ROLE", role).spawn()
}

/// Returns the path of a shared file. On hosts, the members' folders have no common parent.
fn shared(name: &str) -> String {
    format!("{}/{name}", env::var("SHARED").unwrap_or("..".into()))
}

fn append(path: &str, text: &str) {
    let file = File::options().create(true).append(true).open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes())).expect("a folder");
}

/// Adds a line to the file that `TALLY` names, for tests that count requests.
fn tally(line: &str) {
    if let Ok(path) = env::var("TALLY") {
        append(&path, &format!("{line}\n"));
    }
}

fn term() -> u64 {
    fs::metadata(shared("lock")).map_or(0, |lock| lock.len())
}

fn campaign() -> io::Result<()> {
    let mut lock = File::options().create(true).append(true).open(shared("lock"))?;
    lock.lock()?;
    lock.write_all(b"+")?;
    recover();
    ROUNDS.lock().expect("no panic").1 = vec![0; peers().count()];
    for (index, peer) in peers().enumerate() {
        thread::spawn(move || {
            loop {
                let _ = replicate(index, peer);
                thread::sleep(Duration::from_millis(10));
            }
        });
    }
    ELECTED.get_or_init(|| (Instant::now(), term()));
    println!("elected in term {}", term());
    loop {
        thread::park();
    }
}

/// Rebuilds the state of a new leader from the log.
fn recover() {
    let log = fs::read_to_string(shared("log")).unwrap_or_default();
    let entries: Vec<_> = log.lines().filter_map(|line| line.split_once(' ')).collect();
    let mut state = State { applied: entries.len() as u64, ..State::default() };
    for (index, &(key, value)) in entries.iter().enumerate() {
        let is_recent = index + 20 >= entries.len();
        if is_recent && has("stale-leader") {
            let old = state.values.get(key).cloned().unwrap_or_default();
            state.stale.entry(key.into()).or_insert(old);
        }
        let is_missed = RESTARTED_AFTER.get().is_some_and(|&end| (end.saturating_sub(20)..end).contains(&index));
        if !(is_recent && has("forgets") || is_missed && has("hole")) {
            state.values.insert(key.into(), value.into());
        }
    }
    state.log_bytes = u64::MAX;
    *STATE.lock().expect("no panic") = state;
}

/// Returns the state, which a follower first brings up to date. The leader's `log_bytes` is `u64::MAX`.
fn state() -> MutexGuard<'static, State> {
    let mut state = STATE.lock().expect("no panic");
    let mut text = String::new();
    if state.log_bytes != u64::MAX
        && let Ok(mut log) = File::open(shared("log"))
    {
        let _ = log.seek(SeekFrom::Start(state.log_bytes)).and_then(|_| log.read_to_string(&mut text));
    }
    for line in text.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
        let (key, value) = line.trim_end().split_once(' ').unwrap_or_default();
        state.values.insert(key.into(), value.into());
        state.applied += 1;
        state.log_bytes += line.len() as u64;
    }
    state
}

/// Returns whether this member has taken over from another, less than so many milliseconds ago.
fn is_new_leader(ms: u64) -> bool {
    ELECTED.get().is_some_and(|(at, term)| *term > 1 && at.elapsed() < Duration::from_millis(ms))
}

fn echo(listener: &TcpListener) -> io::Result<()> {
    for stream in listener.incoming() {
        let stream = stream?;
        stream.set_nodelay(true)?;
        thread::spawn(move || io::copy(&mut BufReader::new(&stream), &mut &stream));
    }
    Ok(())
}

fn replicate(index: usize, peer: &str) -> io::Result<()> {
    let mut stream = TcpStream::connect(peer)?;
    stream.set_nodelay(true)?;
    loop {
        let rounds = ROUNDS.lock().expect("no panic");
        let round = ROUND_NEEDED.wait_while(rounds, |(needed, echoed)| echoed[index] == *needed).expect("no panic").0;
        stream.write_all(b"+")?;
        stream.read_exact(&mut [0])?;
        ROUNDS.lock().expect("no panic").1[index] = round;
        ROUND_ECHOED.notify_all();
    }
}

fn wait_for(followers: usize) {
    let mut rounds = ROUNDS.lock().expect("no panic");
    rounds.0 += 1;
    let round = rounds.0;
    ROUND_NEEDED.notify_all();
    drop(ROUND_ECHOED.wait_while(rounds, |(_, echoed)| echoed.iter().filter(|&&it| it >= round).count() < followers));
}

/// Returns the followers that make a majority with the leader.
fn quorum() -> usize {
    peers().count().div_ceil(2)
}

/// Returns a reply of `lines` without its id; `None` for a request that gets none.
fn handle(verb: &str, key: &str, value: &str) -> Option<String> {
    let leads = ELECTED.get().is_some();
    tally(&format!("{verb} {value}"));
    Some(match verb {
        "status" if has("no-leader") => "ok none 0 0 searching".into(),
        "status" if has("never-steps-down") && RESTARTED_AFTER.get().is_some() => "ok leader 1 0".into(),
        "status" => {
            let role = if leads || has("all-lead") { "leader" } else { "follower" };
            format!("ok {role} {} {} 1.0", term(), state().applied)
        }
        "get" if has("follower-reads") && !leads => {
            format!("ok {}", state().values.get(key).map_or("", String::as_str))
        }
        "stale" => format!("ok {}", state().values.get(key).map_or("", String::as_str)),
        _ if !leads => "refused not the leader".into(),
        _ if has("long-failover") && is_new_leader(20_000) => "refused still recovering".into(),
        "put" => put(key, value)?,
        "get" => format!("ok {}", get(key)),
        _ => "failed no such verb".into(),
    })
}

fn put(key: &str, value: &str) -> Option<String> {
    let number = WRITES.fetch_add(1, Ordering::Relaxed) + 1;
    // The trial reads back only key 0.
    let is_third_key = key.ends_with("-2");
    // Only the load has long values.
    HAS_HUNG.fetch_or(has("hangs") && value.len() > 128, Ordering::Relaxed);
    match () {
        () if HAS_HUNG.load(Ordering::Relaxed) => return None,
        () if has("thrifty") && state().values.get(key).is_some_and(|old| old == value) => return Some("ok".into()),
        () if has("mute") && number.is_multiple_of(20) => return None,
        () if has("errors") && number.is_multiple_of(200) => return Some("unknown a bad block".into()),
        () if has("no-bucket") => return Some("unknown there is no such bucket".into()),
        () if has("full") && is_third_key => return Some("unknown the disk is full".into()),
        () if has("limited") && number.is_multiple_of(10) => return Some("refused slow down".into()),
        () => {}
    }
    // The followers keep their votes through a restart.
    let lacks_voters =
        has("late-votes") && RESTARTED_AFTER.get().is_none() && STARTED_AT.elapsed() < Duration::from_secs(6);
    let is_alone = has("unreplicated") || has("sometimes-alone") && number.is_multiple_of(20);
    wait_for(if is_alone || lacks_voters { 0 } else { quorum() - usize::from(has("minority")) });
    thread::sleep(Duration::from_millis(match () {
        () if has("cold") && number <= 1500 => 200,
        () if has("steady") => 50,
        () if has("slow") => 100,
        () if has("very-slow") => 2500,
        () => 0,
    }));
    make_durable();
    let mut state = state();
    state.applied += 1;
    if has("lossy") && is_third_key {
        return Some("ok".into());
    }
    // Followers without a vote get nothing, and some new builds drop what an old leader sends.
    let is_dropped = !has("drops-old-entries") && fs::exists(shared("mixed")).is_ok_and(|is_mixed| is_mixed);
    if !lacks_voters {
        append(&shared("log"), &format!("{} {value}\n", if is_dropped { "dropped" } else { key }));
    }
    let old = state.values.insert(key.into(), if has("wrong-value") { "other" } else { value }.into());
    if has("lagging") && is_third_key {
        state.stale.entry(key.into()).or_insert(old.unwrap_or_default());
    } else {
        state.stale.remove(key);
    }
    Some("ok".into())
}

/// Writes to a file in the member's own folder, and waits for the disk as the switches say.
fn make_durable() {
    const O_DSYNC: i32 = 0o10000;
    static FILE: LazyLock<File> = LazyLock::new(|| {
        let flags = if has("dsync") { O_DSYNC } else { 0 };
        File::options().create(true).append(true).custom_flags(flags).open("wal").expect("a folder")
    });
    if has("timer") {
        kernel::sync_unless_interrupted(&FILE);
    } else if has("syncs") {
        // An empty file keeps the disk's speed out of the tests.
        FILE.sync_data().expect("a disk");
    } else if has("dsync") {
        (&*FILE).write_all(b"+").expect("a disk");
    }
}

fn get(key: &str) -> String {
    if has("misses") && (READS.fetch_add(1, Ordering::Relaxed) + 1).is_multiple_of(50) {
        return String::new();
    }
    if !has("local-reads") {
        wait_for(quorum());
    }
    thread::sleep(Duration::from_millis(if has("steady") { 50 } else { 0 }));
    let mut state = state();
    let stale = match () {
        () if has("lagging") => state.stale.remove(key),
        () if is_new_leader(2000) => state.stale.get(key).cloned(),
        () => None,
    };
    let mut value = stale.or_else(|| state.values.get(key).cloned()).unwrap_or_default();
    value.truncate(if has("truncates") { 128 } else { usize::MAX });
    value
}

/// Passes a request on to the member that it is about, or to the first one that takes it.
fn drive(verb: &str, key: &str, value: &str) -> Option<String> {
    let request = format!("0 {verb} {key} {value}\n");
    tally(&format!("driven {verb} at {}", ARGUMENTS[2]));
    if verb == "status" {
        let member = peers().nth(key.parse().expect("an id"))?;
        return ask(member, &request).or(Some("unknown it is down".into()));
    }
    // A paused follower must not hold up the leader's reply.
    let (replied, replies) = mpsc::channel();
    for member in peers() {
        let (replied, request) = (replied.clone(), request.clone());
        thread::spawn(move || replied.send(ask(member, &request)?).ok());
    }
    drop(replied);
    replies.iter().find(|reply| !reply.starts_with("refused")).or(Some("refused".into()))
}

fn ask(member: &str, request: &str) -> Option<String> {
    let mut stream = TcpStream::connect(member).ok()?;
    stream.write_all(request.as_bytes()).ok()?;
    let reply = BufReader::new(stream).lines().next().and_then(Result::ok);
    Some(reply.map_or("unknown".into(), |reply| reply[2..].to_owned()))
}

fn serve(listener: &TcpListener, is_http: bool) -> io::Result<()> {
    if has("short-backlog") {
        kernel::shorten_backlog(listener);
    }
    for stream in listener.incoming() {
        let stream = stream?;
        if has("few-connections") && CONNECTIONS.load(Ordering::Relaxed) >= 8 {
            continue;
        }
        CONNECTIONS.fetch_add(1, Ordering::Relaxed);
        thread::spawn(move || {
            let _ = stream.set_nodelay(true);
            let _ = if is_http { serve_http(&stream) } else { serve_lines(stream) };
            CONNECTIONS.fetch_sub(1, Ordering::Relaxed);
        });
        thread::sleep(Duration::from_micros(if has("short-backlog") { 200 } else { 0 }));
    }
    Ok(())
}

#[expect(unsafe_code, reason = "the standard library lacks these calls")]
mod kernel {
    use std::fs::File;
    use std::net::TcpListener;
    use std::os::fd::AsRawFd as _;

    unsafe extern "C" {
        safe fn listen(socket: i32, backlog: i32) -> i32;
        safe fn fdatasync(file: i32) -> i32;
        safe fn signal(number: i32, handler: extern "C" fn(i32)) -> usize;
        safe fn siginterrupt(number: i32, interrupts: i32) -> i32;
        safe fn ualarm(first_us: u32, every_us: u32) -> u32;
        safe fn pthread_sigmask(how: i32, set: &[u64; 16], old: Option<&mut [u64; 16]>) -> i32;
        fn syscall(number: i64, ...) -> i64;
    }

    pub(super) fn shorten_backlog(listener: &TcpListener) {
        assert_eq!(listen(listener.as_raw_fd(), 5), 0);
    }

    /// Opens an `io_uring` if the kernel has those, and never uses it.
    pub(super) fn open_ring() {
        const IO_URING_SETUP: i64 = 425;
        // SAFETY: the call writes 120 bytes of parameters.
        unsafe { syscall(IO_URING_SETUP, 8_i64, [0_u64; 15].as_mut_ptr()) };
    }

    /// Raises a signal each millisecond, which only a thread that syncs takes, and which restarts no call.
    pub(super) fn start_timer() {
        extern "C" fn ignore(_: i32) {}
        signal(SIGALRM, ignore);
        siginterrupt(SIGALRM, 1);
        block_timer(true);
        ualarm(1000, 1000);
    }

    /// Ends the member if the sync fails, as a store must.
    pub(super) fn sync_unless_interrupted(file: &File) {
        block_timer(false);
        if fdatasync(file.as_raw_fd()) != 0 {
            std::process::exit(1);
        }
        block_timer(true);
    }

    fn block_timer(is_blocked: bool) {
        let set = std::array::from_fn(|word| u64::from(word == 0) << (SIGALRM - 1));
        pthread_sigmask((!is_blocked).into(), &set, None);
    }

    const SIGALRM: i32 = 14;
}

fn serve_lines(stream: TcpStream) -> io::Result<()> {
    let stream = Arc::new(stream);
    let mut reader = BufReader::new(&*stream);
    for number in 1_u64.. {
        let mut line = String::new();
        reader.read_line(&mut line)?;
        // A client that closes its connection may cut its last request short.
        if line.pop() != Some('\n') {
            break;
        }
        let stream = Arc::clone(&stream);
        let handler = thread::spawn(move || {
            let words: Vec<&str> = line.split(' ').chain([""]).collect();
            let handle = if ARGUMENTS[0] == "driver" { drive } else { handle };
            let reply = match words[1] {
                _ if has("silent") => None,
                "put" if has("garbage") => Some("\u{1b}[31mwhat?\n".into()),
                "put" if has("other-id") => Some("999 ok\n".into()),
                "get" if has("endless") => Some(format!("{} ok {}", words[0], "a".repeat(2 << 20))),
                verb => handle(verb, words[2], words[3]).map(|reply| format!("{} {reply}\n", words[0])),
            };
            let _ = (&*stream).write_all(reply.unwrap_or_default().as_bytes());
            if has("closes") && number == 500 {
                let _ = stream.shutdown(Shutdown::Both);
            }
        });
        if has("serial") {
            let _ = handler.join();
        }
    }
    Ok(())
}

/// Serves `METHOD /VERB/KEY` with the value as the body. `http` responds in chunks, and `http-1.0` closes after each response.
fn serve_http(mut stream: &TcpStream) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    for _ in 0..if has("closes") { 5 } else { u64::MAX } {
        let head: Vec<String> =
            (&mut reader).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
        let Some(path) = head.first().and_then(|line| line.split(' ').nth(1)) else { break };
        let length = head.iter().find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok());
        let mut value = vec![0; length.unwrap_or(0)];
        reader.read_exact(&mut value)?;
        let value = String::from_utf8_lossy(&value);
        let (verb, key) = path[1..].split_once('/').unwrap_or((&path[1..], ""));
        let reply = match verb {
            "setup" => {
                append(&shared("table"), &value);
                Some("ok".into())
            }
            "typo" => Some("absent no such page".into()),
            _ if has("needs-setup") && !fs::exists(shared("table"))? => Some("failed there is no table".into()),
            verb => handle(verb, key, &value),
        };
        let Some(reply) = reply else { return reader.read(&mut [0]).map(drop) };
        let (outcome, text) = reply.split_once(' ').unwrap_or((&reply, ""));
        let code = match outcome {
            "ok" => "200 OK",
            "refused" if has("limited") => "429 Too Many Requests\r\nRetry-After: 1",
            "refused" => "307 Temporary Redirect",
            "unknown" => "500 Internal Server Error",
            "absent" => "404 Not Found",
            _ => "400 Bad Request",
        };
        let body = format!("{{\"result\":\"{text}\"}}");
        if ARGUMENTS[0] == "http-1.0" || has("short-backlog") {
            return stream.write_all(format!("HTTP/1.0 {code}\r\n\r\n{body}").as_bytes());
        }
        let head = format!("HTTP/1.1 {code}\r\nTransfer-Encoding: chunked\r\n\r\n");
        stream.write_all(format!("{head}{:x}\r\n{body}\r\n0\r\n\r\n", body.len()).as_bytes())?;
    }
    Ok(())
}
