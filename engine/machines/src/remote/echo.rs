//! Measures the link between two hosts: one listens and sends back what arrives, the other connects to it.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::thread;
use std::time::{Duration, Instant};

use quorumbench_config::threading::spawn_named;
use rustix::io::retry_on_intr;
use rustix::net::{RecvFlags, SendFlags, Shutdown, recv, recvfrom, sendto, shutdown, sockopt};

use super::address::any;
use super::message::Link;
use crate::process::ports::explained;

/// A port that sends back what arrives. Dropping it closes the port.
#[derive(Debug)]
pub(super) enum Echo {
    Stream(TcpListener),
    Datagrams(UdpSocket),
}

/// First byte of a connection whose further bytes are to be sent back.
const ECHO: u8 = b'e';
/// First byte of a connection whose further bytes are only counted.
const COUNT: u8 = b'c';
/// Time limit for a connection, and for each message.
const PATIENCE: Duration = Duration::from_secs(3);
const MAX_ROUND_TRIPS: usize = 50;
const MIN_ROUND_TRIPS: usize = 7;
/// Time after which [`MIN_ROUND_TRIPS`] are enough: long round trips vary little.
const ENOUGH: Duration = Duration::from_millis(100);
/// Size of a message whose round trip is timed.
const MESSAGE: usize = 64;
/// Datagrams without an answer after which the link counts as blocked.
const DATAGRAMS: u32 = 5;
/// The shortest interval over which a rate is measured, in time and in round trips.
const MIN_INTERVAL: Duration = Duration::from_millis(25);
const MIN_INTERVAL_ROUND_TRIPS: u32 = 3;
/// Intervals without a new best rate after which slow start is over. The link's rate is their mean.
const FLAT_INTERVALS: usize = 3;
/// The factor by which a new best rate exceeds the last.
const MIN_RISE: f64 = 1.1;
/// Intervals after which a rate that still rises is left out.
const MAX_INTERVALS: usize = 24;

impl Echo {
    /// Listens at an address, for UDP if it is for datagrams, or else for TCP.
    pub(super) fn listen(at: SocketAddr, datagrams: bool) -> io::Result<Self> {
        if datagrams {
            let socket = UdpSocket::bind(at).map_err(|error| explained(at, &error))?;
            let serving = socket.try_clone()?;
            spawn_named("echo", move || return_datagrams(&serving))?;
            return Ok(Self::Datagrams(socket));
        }
        let listener = TcpListener::bind(at).map_err(|error| explained(at, &error))?;
        let accepting = listener.try_clone()?;
        // The thread ends when the listener is shut down.
        spawn_named("echo", move || {
            for stream in accepting.incoming().map_while(Result::ok) {
                thread::spawn(move || serve(stream));
            }
        })?;
        Ok(Self::Stream(listener))
    }

    pub(super) fn address(&self) -> SocketAddr {
        let address = match self {
            Self::Stream(listener) => listener.local_addr(),
            Self::Datagrams(socket) => socket.local_addr(),
        };
        address.expect("the socket is bound")
    }
}

impl Drop for Echo {
    fn drop(&mut self) {
        let _ = match self {
            Self::Stream(listener) => shutdown(listener, Shutdown::Both),
            // The kernel wakes the thread, though it calls the socket unconnected.
            Self::Datagrams(socket) => shutdown(socket, Shutdown::Both),
        };
    }
}

/// Sends datagrams back until the socket is shut down, which reads as one without a sender. The standard library panics at that.
fn return_datagrams(socket: &UdpSocket) {
    let mut buffer = [0; MESSAGE];
    while let Ok((count, _, Some(from))) = retry_on_intr(|| recvfrom(socket, &mut buffer, RecvFlags::empty())) {
        let _ = sendto(socket, &buffer[..count], SendFlags::empty(), &from);
    }
}

fn serve(mut stream: TcpStream) -> io::Result<()> {
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.set_nodelay(true)?;
    let mut kind = [0];
    stream.read_exact(&mut kind)?;
    let mut input = BufReader::with_capacity(256 << 10, &stream);
    if kind == [ECHO] {
        // Unlike `read`, `copy` goes on after a signal, which interrupts a socket that has a timeout.
        return io::copy(&mut input, &mut &stream).map(drop);
    }
    let mut interval_ns = [0; 8];
    input.read_exact(&mut interval_ns)?;
    let interval = Duration::from_nanos(u64::from_le_bytes(interval_ns));
    let rate = settled_rate(|| received_per_s(&mut input, interval))?;
    (&stream).write_all(&rate.unwrap_or(f64::NAN).to_le_bytes())?;
    // Closing with unread bytes would reset the connection before the result has arrived.
    io::copy(&mut input, &mut io::sink()).map(drop)
}

/// Measures intervals until their rate has stopped rising, and returns it; `None` if it never does.
fn settled_rate(mut next_rate: impl FnMut() -> io::Result<f64>) -> io::Result<Option<f64>> {
    let (mut best, mut flat) = (0.0, Vec::new());
    for _ in 0..MAX_INTERVALS {
        let rate = next_rate()?;
        if rate > MIN_RISE * best {
            best = rate;
            flat.clear();
        } else {
            flat.push(rate);
        }
        if flat.len() == FLAT_INTERVALS {
            return Ok(Some(flat.iter().sum::<f64>() / FLAT_INTERVALS as f64));
        }
    }
    Ok(None)
}

/// Discards input for at least `interval`, and returns its bytes a second.
fn received_per_s(input: &mut impl BufRead, interval: Duration) -> io::Result<f64> {
    let (began, mut received) = (Instant::now(), 0);
    while began.elapsed() < interval {
        let bytes = match input.fill_buf() {
            Ok([]) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(bytes) => bytes.len(),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => 0,
            Err(error) => return Err(error),
        };
        input.consume(bytes);
        received += bytes;
    }
    Ok(received as f64 / began.elapsed().as_secs_f64())
}

/// Repeats a round trip many times, or a few times if it is long, and returns the results.
pub(super) fn repeat<T>(mut round_trip: impl FnMut() -> io::Result<T>) -> io::Result<Vec<T>> {
    let began = Instant::now();
    let counts = (0..MAX_ROUND_TRIPS).take_while(|&done| done < MIN_ROUND_TRIPS || began.elapsed() < ENOUGH);
    counts.map(|_| round_trip()).collect()
}

/// Times several round trips.
fn round_trips(mut round_trip: impl FnMut(&mut [u8]) -> io::Result<()>) -> io::Result<Link> {
    let mut times = repeat(|| {
        let began = Instant::now();
        round_trip(&mut [7; MESSAGE])?;
        Ok(began.elapsed().as_nanos() as u64)
    })?;
    times.sort_unstable();
    Ok(Link { round_trip_ns: times[times.len() / 2], shortest_ns: times[0], bytes_per_s: None })
}

/// Measures the link to an [`Echo`]: its round trip, and if asked the throughput of TCP.
pub(super) fn measure(to: SocketAddr, datagrams: bool, throughput: bool) -> io::Result<Link> {
    if datagrams {
        return measure_datagrams(to);
    }
    let mut stream = connect(to, ECHO)?;
    let link = round_trips(|message| {
        stream.write_all(message)?;
        stream.read_exact(message)
    })?;
    let interval = MIN_INTERVAL.max(MIN_INTERVAL_ROUND_TRIPS * Duration::from_nanos(link.round_trip_ns));
    Ok(Link { bytes_per_s: if throughput { bytes_per_s(to, interval)? } else { None }, ..link })
}

/// Sends until the other end has seen the rate settle.
fn bytes_per_s(to: SocketAddr, interval: Duration) -> io::Result<Option<f64>> {
    let mut stream = connect(to, COUNT)?;
    stream.write_all(&(interval.as_nanos() as u64).to_le_bytes())?;
    stream.set_read_timeout(Some(PATIENCE + MAX_INTERVALS as u32 * interval))?;
    stream.set_write_timeout(None)?;
    // Bytes that are still unsent at the end would slow down the test of the next link.
    sockopt::set_socket_linger(&stream, Some(Duration::ZERO))?;
    let mut rate = [0; 8];
    thread::scope(|scope| {
        scope.spawn(|| {
            let block = vec![7; 256 << 10];
            while (&stream).write_all(&block).is_ok() {}
        });
        let read = (&stream).read_exact(&mut rate);
        let _ = shutdown(&stream, Shutdown::Both);
        read
    })?;
    Ok(Some(f64::from_le_bytes(rate)).filter(|rate| rate.is_finite()))
}

fn measure_datagrams(to: SocketAddr) -> io::Result<Link> {
    let socket = UdpSocket::bind((any(to.ip()), 0))?;
    socket.connect(to)?;
    socket.set_read_timeout(Some(PATIENCE / DATAGRAMS))?;
    let send = |message: &mut [u8]| -> io::Result<_> {
        socket.send(message)?;
        Ok(retry_on_intr(|| recv(&socket, &mut *message, RecvFlags::empty()))?)
    };
    round_trips(|message| {
        // A single datagram may be lost without a cause.
        let answered =
            (0..DATAGRAMS).map(|_| send(message)).find(|answer| !matches!(answer, Err(error) if is_late(error)));
        answered.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into())).map_err(|error| unreachable(&error)).map(drop)
    })
}

fn is_late(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut)
}

/// Explains why a host cannot be reached.
fn unreachable(error: &io::Error) -> io::Error {
    let why = match error.kind() {
        io::ErrorKind::TimedOut => "no response, the network drops the packets".to_owned(),
        io::ErrorKind::ConnectionRefused => "refused by a firewall, in the network or on that host".to_owned(),
        _ => error.to_string(),
    };
    io::Error::new(error.kind(), why)
}

fn connect(to: SocketAddr, kind: u8) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect_timeout(&to, PATIENCE).map_err(|error| unreachable(&error))?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.set_write_timeout(Some(PATIENCE))?;
    stream.write_all(&[kind])?;
    Ok(stream)
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn a_link_has_a_round_trip() {
        for datagrams in [false, true] {
            let echo = Echo::listen(([127, 0, 0, 1], 0).into(), datagrams).expect("a port");
            let link = measure(echo.address(), datagrams, true).expect("it is open");
            assert!(link.round_trip_ns > 0, "{link:?}");
            assert_eq!(link.bytes_per_s.is_some_and(|bytes| bytes > 0.0), !datagrams, "{link:?}");
            let address = echo.address();
            drop(echo);
            let is_closed = || measure(address, datagrams, false).expect_err("it is closed").kind();
            // The thread that served datagrams may still be closing its socket.
            assert!((0..100).any(|_| is_closed() == io::ErrorKind::ConnectionRefused));
        }
    }

    #[test]
    fn a_rate_counts_only_after_slow_start() {
        let settled = |mut rates: Box<dyn Iterator<Item = f64>>| settled_rate(|| Ok(rates.next().expect("endless")));
        let slow_start = std::iter::successors(Some(1.0), |rate| Some(f64::min(8.0 * rate, 400.0)));
        assert_eq!(settled(Box::new(slow_start)).expect("no error"), Some(400.0));
        let rising = std::iter::successors(Some(1.0), |rate| Some(1.2 * rate));
        assert_eq!(settled(Box::new(rising)).expect("no error"), None);
    }

    #[test]
    fn only_a_shutdown_ends_the_echo_of_datagrams() {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
        let address = socket.local_addr().expect("the socket is bound");
        let serving = socket.try_clone().expect("a copy");
        let server = thread::spawn(move || return_datagrams(&serving));
        let sender = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
        sender.set_read_timeout(Some(Duration::from_secs(120))).expect("a time limit");
        for datagram in [&b""[..], b"one"] {
            sender.send_to(datagram, address).expect("sent");
            let answer = retry_on_intr(|| recv(&sender, &mut [0; MESSAGE], RecvFlags::empty()));
            assert_eq!(answer.expect("it comes back").0, datagram.len());
        }
        drop(Echo::Datagrams(socket));
        server.join().expect("it ends without a panic");
    }

    #[test]
    fn a_long_round_trip_is_repeated_only_a_few_times() {
        let long = repeat(|| {
            thread::sleep(ENOUGH / MIN_ROUND_TRIPS as u32 + Duration::from_millis(1));
            Ok(())
        });
        assert_eq!(long.expect("none fails").len(), MIN_ROUND_TRIPS);
    }
}
