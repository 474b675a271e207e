//! A replicated store for the tests of descriptions, which they compile as a program of its own.
//!
//! Members share a folder with a link for each key. The one that holds a lock there leads, and it responds only after a follower
//! has echoed a byte. The arguments are `WIRE FLAW CLIENT PEER PEERS`; a driver's are `driver none ADDRESS - CLIENTS`.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::symlink;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{LazyLock, Mutex, mpsc};
use std::time::Duration;
use std::{env, thread};

static ARGUMENTS: LazyLock<Vec<String>> = LazyLock::new(|| env::args().skip(1).collect());
/// The term in which this member leads; 0 for a follower.
static TERM: AtomicU64 = AtomicU64::new(0);
static CONNECTIONS: AtomicUsize = AtomicUsize::new(0);
static WRITING: Mutex<()> = Mutex::new(());

fn main() -> io::Result<()> {
    let [wire, _, client, peer, _] = &ARGUMENTS[..] else { panic!("five arguments") };
    if wire != "driver" {
        let peers = TcpListener::bind(peer)?;
        thread::spawn(move || peers.incoming().flatten().for_each(|mut stream| drop(stream.write_all(b"+"))));
        thread::spawn(campaign);
    }
    for stream in TcpListener::bind(client)?.incoming() {
        let stream = stream?;
        if has("few-connections") && CONNECTIONS.load(Ordering::Relaxed) >= 8 {
            continue;
        }
        CONNECTIONS.fetch_add(1, Ordering::Relaxed);
        thread::spawn(move || {
            let _ = stream.set_nodelay(true);
            let _ = if wire.starts_with("http") { serve_http(&stream) } else { serve_lines(&stream) };
            CONNECTIONS.fetch_sub(1, Ordering::Relaxed);
        });
    }
    Ok(())
}

fn has(flaw: &str) -> bool {
    ARGUMENTS[1] == flaw
}

fn peers() -> impl Iterator<Item = &'static str> {
    ARGUMENTS[4].split(',').filter(|peer| *peer != ARGUMENTS[3])
}

fn campaign() -> io::Result<()> {
    let lock = File::create(shared("lock"))?;
    lock.lock()?;
    let term = number("term") + 1;
    store("term", &term.to_string());
    TERM.store(term, Ordering::Relaxed);
    loop {
        thread::park();
    }
}

/// Returns the path of a shared file. On hosts, the members' folders have no common parent.
fn shared(name: &str) -> String {
    format!("{}/{name}", env::var("SHARED").unwrap_or("..".into()))
}

fn load(key: &str) -> String {
    fs::read_link(shared(&format!("key-{key}"))).map(|link| link.to_string_lossy()[1..].to_owned()).unwrap_or_default()
}

fn number(key: &str) -> u64 {
    load(key).parse().unwrap_or(0)
}

/// Stores a value as the target of a link. Replacing a file would make ext4 write it to the disk.
fn store(key: &str, value: &str) {
    let _ = fs::remove_file("next");
    symlink(format!("={value}"), "next")
        .and_then(|()| fs::rename("next", shared(&format!("key-{key}"))))
        .expect("a link");
}

fn wait_for_a_follower() {
    let (echoed, echo) = mpsc::channel();
    for peer in peers() {
        let echoed = echoed.clone();
        thread::spawn(move || {
            while TcpStream::connect(peer).and_then(|mut stream| stream.read_exact(&mut [0])).is_err() {
                if echoed.send(false).is_err() {
                    return;
                }
                thread::sleep(Duration::from_millis(10));
            }
            let _ = echoed.send(true);
        });
    }
    drop(echoed);
    let _ = echo.iter().find(|&has_echoed| has_echoed);
}

/// Returns a reply of `lines` without its id.
fn handle(verb: &str, key: &str, value: &str) -> String {
    let leads = TERM.load(Ordering::Relaxed) > 0;
    match verb {
        "status" if has("no-leader") => "ok none 0 0 searching".into(),
        "status" => {
            let role = if leads || has("all-lead") { "leader" } else { "follower" };
            format!("ok {role} {} {} 1.0", number("term"), number("applied"))
        }
        "stale" => format!("ok {}", load(key)),
        _ if !leads => "refused not the leader".into(),
        "put" if has("full") && key.ends_with("-2") => "unknown the disk is full".into(),
        "put" => {
            if !has("unreplicated") {
                wait_for_a_follower();
            }
            thread::sleep(Duration::from_millis(if has("slow") { 100 } else { 0 }));
            let _writing = WRITING.lock();
            // The trial writes key 0 and key 1.
            let is_lost = has("lossy") && key.ends_with("-2");
            if has("lagging") && key.ends_with("-2") {
                store(&format!("{key}-pending"), value);
            } else if !is_lost {
                store(key, if has("wrong-value") { "other" } else { value });
            }
            store("applied", &(number("applied") + 1).to_string());
            "ok".into()
        }
        _ => {
            if !has("local-reads") {
                wait_for_a_follower();
            }
            let found = load(key);
            if has("lagging") && key.ends_with("-2") {
                let _writing = WRITING.lock();
                store(key, &load(&format!("{key}-pending")));
            }
            format!("ok {found}")
        }
    }
}

/// Passes a request on to the member that it is about, or to the first one that takes it.
fn drive(verb: &str, key: &str, value: &str) -> String {
    let ask = |member: &str| {
        let mut stream = TcpStream::connect(member).ok()?;
        stream.write_all(format!("0 {verb} {key} {value}\n").as_bytes()).ok()?;
        let reply = BufReader::new(stream).lines().next().and_then(Result::ok);
        Some(reply.map_or("unknown".into(), |reply| reply[2..].to_owned()))
    };
    if verb == "status" {
        return peers().nth(key.parse().expect("an id")).and_then(ask).unwrap_or("unknown it is down".into());
    }
    // A paused follower must not hold up the leader's reply.
    let (replied, replies) = mpsc::channel();
    for member in peers() {
        let (replied, request) = (replied.clone(), format!("0 {verb} {key} {value}\n"));
        thread::spawn(move || {
            let mut stream = TcpStream::connect(member).ok()?;
            stream.write_all(request.as_bytes()).ok()?;
            let reply = BufReader::new(stream).lines().next().and_then(Result::ok);
            replied.send(reply.map_or("unknown".into(), |reply| reply[2..].to_owned())).ok()
        });
    }
    drop(replied);
    replies.iter().find(|reply: &String| !reply.starts_with("refused")).unwrap_or("refused".into())
}

fn serve_lines(stream: &TcpStream) -> io::Result<()> {
    for line in BufReader::new(stream).lines() {
        let (line, mut stream) = (line?, stream.try_clone()?);
        let handler = thread::spawn(move || {
            let words: Vec<&str> = line.split(' ').chain([""]).collect();
            let handle = if ARGUMENTS[0] == "driver" { drive } else { handle };
            let reply = match words[1] {
                _ if has("silent") => String::new(),
                "put" if has("garbage") => "\u{1b}[31mwhat?\n".into(),
                "put" if has("other-id") => "999 ok\n".into(),
                "get" if has("endless") => format!("{} ok {}", words[0], "a".repeat(2 << 20)),
                verb => format!("{} {}\n", words[0], handle(verb, words[2], words[3])),
            };
            let _ = stream.write_all(reply.as_bytes());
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
    loop {
        let head: Vec<String> =
            (&mut reader).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
        let Some(path) = head.first().and_then(|line| line.split(' ').nth(1)) else { return Ok(()) };
        let length = head.iter().find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok());
        let mut value = String::new();
        (&mut reader).take(length.unwrap_or(0)).read_to_string(&mut value)?;
        let (verb, key) = path[1..].split_once('/').unwrap_or((&path[1..], ""));
        let reply = match verb {
            "setup" => {
                store("table", &value);
                "ok".into()
            }
            _ if has("needs-setup") && load("table").is_empty() => "failed there is no table".into(),
            verb => handle(verb, key, &value),
        };
        let (outcome, text) = reply.split_once(' ').unwrap_or((&reply, ""));
        let code = match outcome {
            "ok" => 200,
            "refused" => 307,
            _ => 400,
        };
        let body = format!("{{\"result\":\"{text}\"}}");
        if ARGUMENTS[0] == "http-1.0" {
            return stream.write_all(format!("HTTP/1.0 {code} OK\r\n\r\n{body}").as_bytes());
        }
        let head = format!("HTTP/1.1 {code} OK\r\nTransfer-Encoding: chunked\r\n\r\n");
        stream.write_all(format!("{head}{:x}\r\n{body}\r\n0\r\n\r\n", body.len()).as_bytes())?;
    }
}
