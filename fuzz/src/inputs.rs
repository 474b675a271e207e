//! Fuzzes the parsers of configs, of other files and texts that users pass, of facts about a host, and of encoded states. Each gets a valid sample with
//! a part replaced, so that a fuzzer needs no corpus.

use std::fs;
use std::path::Path;

use bytes::{Bytes, BytesMut};
use quorumbench_cli::fuzzing::{described_session, is_connection_string, is_history, is_printed, is_slot, is_trace};
use quorumbench_cli::tune::{RunKind, Slo};
use quorumbench_config::spec::Spec;
use quorumbench_harness::results::decode_histogram;
use quorumbench_machines::host::doctor::{Counts, examine};
use quorumbench_machines::host::{Root, Tuning};
use quorumbench_machines::remote::HostList;
use quorumbench_node::load::packing::Unpacker;
use quorumbench_node::replica::machine::{Kv, Machine};
use quorumbench_node::replica::session::Sessions;
use quorumbench_protocols::commit::Bank;
use quorumbench_protocols::crdt::{Encoded, LwwMap, MapOperations, OrSet, PnCounter, SetOperations};
use quorumbench_protocols::{Frame, Head};

/// A sample, and a parser that returns whether it takes some bytes.
pub type Parser = (&'static str, fn(&[u8]) -> bool);

/// All parsers. Those of encoded states have an empty sample.
pub const PARSERS: &[Parser] = &[
    (CONFIG, |bytes| Spec::parse(&text(bytes), "fuzz.toml", &[]).is_ok()),
    ("faults.at=[1s,2s]", |bytes| with(&text(bytes))),
    ("payload=99% 200B + 1% 1MB", |bytes| with(&text(bytes))),
    ("keys=zipf:1e6:0.99", |bytes| with(&text(bytes))),
    ("round_trips=a-b 80ms, a-c 140ms, b-c 200ms", |bytes| with(&text(bytes))),
    ("sync=p50 1ms, p99 8ms", |bytes| with(&text(bytes))),
    (",a,b\na,0,80\nb,80,0\n", |bytes| with_file("round_trips", "table.csv", bytes)),
    (FIO, |bytes| with_file("sync", "fio.json", bytes)),
    ("recordcount=1000\nreadproportion=0.5\nupdateproportion=0.5\n", |bytes| with_file("ycsb", "workload", bytes)),
    ("n[1-3],me@n4", |bytes| HostList::parse(&text(bytes)).is_ok()),
    ("p99<5ms,errors<=0", |bytes| Slo::parse(&text(bytes), RunKind::Commands).is_ok()),
    (HISTOGRAM, |bytes| decode_histogram(&text(bytes)).is_some()),
    (r#"{"axes": {"a": 1}, "window_ns": 1e9, "response_ns": [1000, 2000], "errors": 1}"#, |bytes| {
        is_printed(&text(bytes))
    }),
    ("mongodb://u:p%40@a:1,[::1]/d?tls=true&w=1", |bytes| is_connection_string(&text(bytes))),
    (r"host=a,b port=1,2 password='x \' y' sslmode=require", |bytes| is_connection_string(&text(bytes))),
    (LOG, is_log),
    (DATA_JS, |bytes| is_history(&text(bytes))),
    (FIO_TEXT, |bytes| with_file("sync", "fio.txt", bytes)),
    ("# RTT µs\nfrom,to,avgRtt,unit\na,b,80,us\n", |bytes| with_file("round_trips", "table.csv", bytes)),
    (r#"{"endContent": "ac", "txns": [{"patches": [[0, 0, "abc"], [1, 1, ""]]}]}"#, is_trace),
    ("cpu  100 0 100 800 0 0 0 0 0 0\nctxt 5000\nsome avg10=0.10 total=1\nMemTotal: 16 kB\n", is_host),
    ("Tcp: OutSegs RetransSegs\nTcp: 1000 5\n  30: 1 0 eth0-rx-0\nMax open files  64  64  files\n", is_host),
    ("0-1,4", is_host),
    (DESCRIPTION, |bytes| described_session(&text(bytes)).is_some()),
    ("", |mut bytes| Sessions::decode(&mut bytes).is_some()),
    // The head of a bundle of two batches.
    ("", |bytes| is_slot(&[&[0xff; 4][..], &2_u32.to_le_bytes(), &[0xff; 8], &[0; 8], bytes].concat())),
    ("\x03\x07\x02\0ab\0\0\x01\0c", unpacks),
    ("", restores::<Kv>),
    ("", restores::<Bank>),
    ("", decodes::<LwwMap>),
    ("", decodes::<MapOperations>),
    ("", decodes::<OrSet>),
    ("", decodes::<PnCounter>),
    ("", decodes::<SetOperations>),
];

/// Unpacks a frame. The first byte is the number of frames in it, and the second the size of its receive buffers.
fn unpacks(bytes: &[u8]) -> bool {
    let Some((&[count, size], bytes)) = bytes.split_first_chunk() else { return false };
    let head = Head { reserved: 1 << 30 | u32::from(count), ..Head::default() };
    let body = bytes.chunks(usize::from(size).max(1)).map(Bytes::copy_from_slice).collect();
    let mut inbox = vec![Frame { head, body }];
    let is_valid = Unpacker::default().unpack(&mut inbox) == 0;
    assert!(inbox.iter().all(|frame| frame.head.body_len as usize == frame.body.len()));
    assert!(!is_valid || inbox.iter().map(|frame| 2 + frame.body.len()).sum::<usize>() == bytes.len());
    is_valid
}

/// Chooses a parser by the first byte, and replaces a part of its sample: the next two bytes say where and how much, and the others
/// take its place. Returns whether the parser took the result.
pub fn parse(data: &[u8]) -> bool {
    let Some((&[choice, at, len], new)) = data.split_first_chunk() else { return false };
    let (sample, parser) = PARSERS[usize::from(choice) % PARSERS.len()];
    let (before, rest) = sample.as_bytes().split_at(usize::from(at) % (sample.len() + 1));
    parser(&[before, new, rest.get(len.into()..).unwrap_or_default()].concat())
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn with(assignment: &str) -> bool {
    Spec::parse(CONFIG, "fuzz.toml", &[assignment.into()]).is_ok()
}

fn with_file(key: &str, name: &str, bytes: &[u8]) -> bool {
    in_file(name, bytes, |path| with(&format!("{key}={}", path.display())))
}

fn is_log(bytes: &[u8]) -> bool {
    in_file("run.hlog", bytes, |path| is_printed(&format!(r#"{{"response_log": "{}"}}"#, path.display())))
}

/// Gives each file that the kernel has about a host these bytes. Returns whether they are text; no reader may refuse them.
fn is_host(bytes: &[u8]) -> bool {
    let folder = tempfile::tempdir().expect("a folder");
    let root = Root::at(folder.path());
    for file in HOST_FILES.split_whitespace().map(|file| root.path(file)) {
        fs::create_dir_all(file.parent().expect("it is in a folder")).expect("a folder");
        fs::write(file, bytes).expect("room for a small file");
    }
    Counts::read(&root);
    Tuning::read(&root);
    examine(&root, folder.path());
    str::from_utf8(bytes).is_ok()
}

fn in_file(name: &str, bytes: &[u8], read: impl FnOnce(&Path) -> bool) -> bool {
    let folder = tempfile::tempdir().expect("a folder");
    fs::write(folder.path().join(name), bytes).expect("room for a small file");
    read(&folder.path().join(name))
}

/// Restores a snapshot. A state that was restored must have a snapshot that restores too.
fn restores<M: Machine>(bytes: &[u8]) -> bool {
    let mut machine = M::default();
    let is_valid = machine.restore(bytes);
    if is_valid {
        let mut snapshot = BytesMut::new();
        machine.snapshot(&mut snapshot);
        assert!(M::default().restore(&snapshot));
    }
    is_valid
}

/// Decodes a value. No two encodings give the same one.
fn decodes<T: Encoded>(bytes: &[u8]) -> bool {
    T::decode(bytes).inspect(|value| assert_eq!(value.encode(), bytes)).is_ok()
}

const CONFIG: &str = "name = 'fuzz'
cluster = { transport = 'sim', machine = 'kv', replicas = [3, 5] }
load.rate = 1_000
question.figures = ['p99']
faults = [{ at = '1s', kind = 'pause', target = 'leader', for = '1s' }]
";
const DESCRIPTION: &str = "name='a'
start=['a','{client}{l}','{durability}']
lists.l={item='{s}{peer}'}
settings.s=1
files.a.b='{{c}}'
[http]
put='PUT /{key} {value}'
get='GET /{key}'
status='GET /'
leads='{id}'
term='{n}'
headers.a='b'
";
const HOST_FILES: &str = "/proc/cmdline /proc/cpuinfo /proc/interrupts /proc/meminfo /proc/net/snmp /proc/net/softnet_stat
    /proc/pressure/cpu /proc/self/cgroup /proc/self/limits /proc/self/mountinfo /proc/stat /proc/sys/net/ipv4/tcp_rmem
    /sys/devices/system/cpu/isolated /sys/devices/system/node/node0/cpulist /sys/fs/cgroup/cpu.max /sys/fs/cgroup/cpu.stat";
const DATA_JS: &str = r#"x = {"entries": {"s": [{"commit": {"id": "c"}, "date": 1e12, "tool": "go",
    "benches": [{"name": "b", "value": 5, "unit": "ns/op"}]}]}}"#;
const FIO_TEXT: &str = "a: (groupid=0): err= 0: pid=1\nsync percentiles (usec):\n| 50.00th=[ 9], 99.00th=[ 20]\n";
const FIO: &str = r#"{"jobs": [{"sync": {"lat_ns": {"percentile": {"50.000000": 1003520, "99.000000": 7962624}}}}]}"#;
const HISTOGRAM: &str = "HISTFAAAACN4nJNpmSzMwMDAzAABMJoRyHQz2LGAwf4DROA8PxMAXhMFLg==";
const LOG: &str = "#[StartTime: 0]\n0.0,1.0,1.0,HISTFAAAACN4nJNpmSzMwMDAzAABMJoRyHQz2LGAwf4DROA8PxMAXhMFLg==\n";
