//! Live figures of a run for Prometheus, over HTTP.
//!
//! A separate thread serves one connection at a time, each for a second at most, so the run never waits. Requests are
//! not trusted: at most a few kilobytes are parsed.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use quorumbench_harness::cluster::Phase;

use crate::progress::Status;

/// HTTP server for the live figures, which runs until the process ends.
#[derive(Debug)]
pub(crate) struct Metrics {
    address: SocketAddr,
    status: Arc<Mutex<Status>>,
}

impl Metrics {
    pub(crate) fn serve(listener: TcpListener) -> io::Result<Self> {
        let address = listener.local_addr()?;
        let status: Arc<Mutex<Status>> = Arc::default();
        let shown = Arc::clone(&status);
        let body = move || {
            for stream in listener.incoming() {
                match stream {
                    // Clients may hang up at any time.
                    Ok(stream) => drop(answer(stream, &shown)),
                    // The process may have run out of files, which can pass.
                    Err(_) => thread::sleep(PATIENCE),
                }
            }
        };
        thread::Builder::new().name("metrics".into()).spawn(body)?;
        Ok(Self { address, status })
    }

    /// Returns the address on which the server listens.
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Replaces the status that the server shows.
    pub(crate) fn show(&self, status: &Status) {
        self.status.lock().unwrap_or_else(PoisonError::into_inner).clone_from(status);
    }
}

/// Parses `19100`, which only this machine can reach, or a full address such as `0.0.0.0:19100`.
pub(crate) fn address(text: &str) -> Result<SocketAddr, String> {
    let bare = text.parse::<u16>().map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    bare.or_else(|_| text.parse())
        .map_err(|_| "must be a port, or an address and a port, such as 127.0.0.1:19100".into())
}

/// Time limit of a connection.
const PATIENCE: Duration = Duration::from_secs(1);
/// Largest request, with its headers, in bytes.
const MAX_BYTES: usize = 8 << 10;
const MAX_HEADERS: usize = 64;
/// Largest rest of a request that is read after the answer, in bytes.
const MAX_UNREAD: usize = 1 << 20;

/// Reads one request, answers it, and closes the connection.
fn answer(mut stream: TcpStream, status: &Mutex<Status>) -> io::Result<()> {
    let until = Instant::now() + PATIENCE;
    stream.set_write_timeout(Some(PATIENCE))?;
    let (mut bytes, mut piece) = (Vec::new(), [0; 1024]);
    let reply = loop {
        let read = read(&mut stream, &mut piece, until)?;
        if read == 0 {
            return Ok(());
        }
        bytes.extend_from_slice(&piece[..read]);
        if let Some(reply) = reply(&bytes, || text(&status.lock().unwrap_or_else(PoisonError::into_inner))) {
            break reply;
        }
    };
    stream.write_all(reply.as_bytes())?;
    // Closing with unread data would reset the connection, and the client might lose the answer (RFC 9112, 9.6).
    stream.shutdown(Shutdown::Write)?;
    let mut unread = 0;
    while unread < MAX_UNREAD {
        match read(&mut stream, &mut piece, until)? {
            0 => break,
            more => unread += more,
        }
    }
    Ok(())
}

/// Reads the next bytes before `until`; returns 0 at the end of the stream, or when the time is up.
fn read(stream: &mut TcpStream, piece: &mut [u8], until: Instant) -> io::Result<usize> {
    let left = until.saturating_duration_since(Instant::now());
    if left.is_zero() {
        return Ok(0);
    }
    stream.set_read_timeout(Some(left))?;
    match stream.read(piece) {
        Err(error) if error.kind() == io::ErrorKind::Interrupted => read(stream, piece, until),
        result => result,
    }
}

/// Returns the answer to a complete or invalid request; `None` if more of it is to come.
fn reply(request: &[u8], metrics: impl FnOnce() -> String) -> Option<String> {
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut parsed = httparse::Request::new(&mut headers);
    let plain = "text/plain; charset=utf-8";
    let refuse = |status: &str, why: &str| Some(response(status, plain, &format!("{why}\n"), true));
    match parsed.parse(request) {
        Ok(httparse::Status::Partial) if request.len() < MAX_BYTES => return None,
        Ok(httparse::Status::Partial) => return refuse("431 Request Header Fields Too Large", "too long"),
        Err(_) => return refuse("400 Bad Request", "not an HTTP request"),
        Ok(httparse::Status::Complete(_)) => {}
    }
    let path = parsed.path.and_then(|path| path.split('?').next());
    match (parsed.method, path) {
        (Some(method @ ("GET" | "HEAD")), Some("/metrics")) => {
            let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
            Some(response("200 OK", kind, &metrics(), method == "GET"))
        }
        (Some("GET" | "HEAD"), _) => refuse("404 Not Found", "metrics are at /metrics"),
        _ => refuse("405 Method Not Allowed", "GET /metrics"),
    }
}

fn response(status: &str, kind: &str, body: &str, whole: bool) -> String {
    let length = body.len();
    let body = if whole { body } else { "" };
    format!(
        "HTTP/1.1 {status}\r\nContent-Type: {kind}\r\nContent-Length: {length}\r\nAllow: GET, HEAD\r\nConnection: close\r\n\r\n{body}"
    )
}

type Labels = Vec<(String, String)>;
type Values = Family<Labels, Gauge<f64, AtomicU64>>;

const PHASES: [(Phase, &str); 5] = [
    (Phase::Starting, "starting"),
    (Phase::WarmingUp, "warming_up"),
    (Phase::Measuring, "measuring"),
    (Phase::Draining, "draining"),
    (Phase::Checking, "checking"),
];

/// Formats the status as `OpenMetrics`. All figures are gauges, because each point begins from zero.
fn text(status: &Status) -> String {
    let mut registry = Registry::with_prefix("quorumbench");
    let experiment = vec![("experiment".to_owned(), status.name.clone())];
    let mut labels = experiment.clone();
    labels.extend(status.axes.iter().map(|(name, value)| (label(name), value.clone())));
    let mut gauge = |name: &str, help: &str, labels: &Labels, value: f64| {
        let family = Values::default();
        family.get_or_create(labels).set(value);
        registry.register(name, help, family);
    };
    let figures = &status.figures;
    gauge("point_index", "Index of the running point, from 0", &experiment, status.index as f64);
    gauge("points_planned", "Number of points in the run", &experiment, status.total as f64);
    gauge("points_total", "As quorumbench_points_planned", &experiment, status.total as f64);
    if let Some(left) = status.left {
        gauge("left_seconds", "Estimated remaining time of the run", &experiment, left.as_secs_f64());
    }
    if let Some((finished, of)) = status.trials {
        gauge("trials_finished", "Finished trials of the point", &labels, finished as f64);
        gauge("trials_planned", "Planned trials of the point", &labels, of as f64);
    }
    if status.phase.is_some() {
        let help = "Commands completed in the last second";
        gauge("throughput_commands_per_second", help, &labels, figures.throughput);
        gauge("commands", "Commands completed in the window so far", &labels, figures.completed as f64);
        gauge("errors", "Commands that timed out in the window so far", &labels, figures.errors as f64);
        let help = "Commands in the window so far that were due and could not be sent";
        gauge("late", help, &labels, figures.late as f64);
        let families =
            [("response_seconds_p50", figures.p50_so_far_ns), ("response_seconds_p99", figures.p99_so_far_ns)];
        for (name, ns) in families {
            let help = "Latency in the window so far, with a precision of 1/16";
            ns.into_iter().for_each(|ns| gauge(name, help, &labels, ns as f64 / 1e9));
        }
    }
    let phases = Values::default();
    for (phase, name) in PHASES {
        let labels: Labels = labels.iter().cloned().chain([("phase".to_owned(), name.to_owned())]).collect();
        phases.get_or_create(&labels).set(f64::from(u8::from(status.phase == Some(phase))));
    }
    registry.register("phase", "1 for the current phase of the point", phases);
    let mut text = String::new();
    encode(&mut text, &registry).expect("writing to a String cannot fail");
    // `OpenMetrics` does not allow this suffix for gauges, but does for metrics without a type.
    text.replace("# TYPE quorumbench_points_total gauge\n", "")
}

/// Turns an axis into a valid label name.
fn label(axis: &str) -> String {
    axis.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bare_port_is_this_machines_own() {
        assert_eq!(address("9100"), Ok(([127, 0, 0, 1], 9100).into()));
        assert_eq!(address("0.0.0.0:0"), Ok(([0, 0, 0, 0], 0).into()));
        assert!(address("[::1]:9100").is_ok_and(|address| address.is_ipv6()));
        for wrong in ["", "70000", "localhost", "1.2.3.4", ":9100"] {
            assert!(address(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_request_is_answered_once_it_is_whole() {
        let reply = |request: &[u8]| reply(request, || "figures".into());
        let status = |request: &[u8]| reply(request).map(|reply| reply.split(' ').nth(1).expect("a status").to_owned());
        assert_eq!(reply(b""), None);
        assert_eq!(reply(b"GET /metrics HTTP/1.1\r\nHost: x\r\n"), None);
        assert!(reply(b"GET /metrics?a=b HTTP/1.1\r\n\r\n").is_some_and(|reply| reply.ends_with("\r\n\r\nfigures")));
        assert!(reply(b"HEAD /metrics HTTP/1.0\r\n\r\n").is_some_and(|reply| reply.ends_with("\r\n\r\n")));
        for (request, expected) in [
            (&b"GET / HTTP/1.1\r\n\r\n"[..], "404"),
            (b"POST /metrics HTTP/1.1\r\n\r\n", "405"),
            (b"\x16\x03\x01\x02\x00\x01", "400"),
            (b"GET /metrics HTTP/9.9\r\n\r\n", "400"),
            (&[b"GET / HTTP/1.1\r\n".to_vec(), b"a: b\r\n".repeat(100), b"\r\n".to_vec()].concat(), "400"),
            (&[b"GET /".to_vec(), vec![b'a'; 10_000]].concat(), "431"),
        ] {
            assert_eq!(status(request).as_deref(), Some(expected));
        }
    }

    #[test]
    fn an_oversized_request_is_refused() {
        let metrics = Metrics::serve(std::net::TcpListener::bind("127.0.0.1:0").expect("a port")).expect("a port");
        let ask = |request: &[u8]| {
            let mut stream = TcpStream::connect(metrics.address()).expect("it listens");
            stream.write_all(request).expect("it is heard to its end");
            let mut answer = String::new();
            stream.read_to_string(&mut answer).expect("the connection is not reset");
            answer.split(' ').nth(1).map(str::to_owned)
        };
        let head = b"GET /metrics HTTP/1.1\r\n".to_vec();
        for _ in 0..20 {
            assert_eq!(ask(&b"a".repeat(200_000)).as_deref(), Some("431"));
            assert_eq!(ask(&[head.clone(), b"x: y\r\n".repeat(10_000)].concat()).as_deref(), Some("400"));
            assert_eq!(ask(&[head.clone(), b"\r\n".to_vec(), vec![b'x'; 200_000]].concat()).as_deref(), Some("200"));
        }
    }

    #[test]
    fn hostile_names_are_no_lines_of_their_own() {
        let axes = vec![("storage.path".to_owned(), "a\"b\nquorumbench_errors 7\\".to_owned())];
        let status = Status { axes, phase: Some(Phase::Measuring), ..Status::default() };
        let text = text(&status);
        assert!(text.contains(r#"storage_path="a\"b\nquorumbench_errors 7\\""#), "{text}");
        assert!(text.lines().all(|line| line.starts_with("# ") || line.starts_with("quorumbench_")), "{text}");
        assert!(!text.lines().any(|line| line.starts_with("quorumbench_errors 7")) && text.ends_with("# EOF\n"));
    }
}
