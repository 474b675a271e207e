//! Logins stay with the run: out of its messages, files and arguments, off the network, and away from other users.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::path::Path;
use std::process::Command;

use quorumbench_config::spec::Spec;
use quorumbench_testing::{skip, wait_until};
use rustix::process::Signal;

use super::mock_cluster::{Flaw, MockCluster, PASSWORD};
use super::{HTTP, LINES, RUN, STATUS, desk};
use crate::support::desk::{Desk, Said, end, signal};
use crate::support::set_arguments;

const DRILL: [&str; 5] = ["run", "system-drill", "--system", "system/mock.toml", "--quiet"];
const DELETE: &str = "delete = 'DELETE /delete/{key}'\n";

/// The driver notes its address and its variables, and has a key of somebody else.
const PYTHON_DRIVER: &str = r#"
import os, sys, lines

class Memory(lines.Store):
    data = {"customer": "private", "quorumbench-0000000000000000-1": "private"}
    async def put(self, key, value): self.data[key] = value
    async def get(self, key): return self.data.get(key)
    async def delete(self, key): self.data.pop(key, None)
    async def drop(self, prefix): pass

def make():
    with open(sys.argv[2], "w") as file:
        print(sys.argv[1], os.environ["QUORUMBENCH_DRIVER_TOKEN"], os.environ["QUORUMBENCH_KEY_PREFIX"], file=file)
    return Memory()

lines.serve(sys.argv[1], make)
"#;

fn text_of_files(folder: &Path) -> String {
    let text = |entry: fs::DirEntry| match fs::read(entry.path()) {
        Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
        Err(_) => text_of_files(&entry.path()),
    };
    fs::read_dir(folder).into_iter().flatten().flatten().map(text).collect()
}

#[test]
fn a_driver_serves_only_its_run_and_only_the_keys_of_that() {
    if Command::new("python3").arg("--version").output().is_err() {
        return skip("python", "Python is not installed");
    }
    let driver = "driver = ['python3', '-B', '{here}/driver.py', '{driver}', '{here}/notes', '{endpoints}']";
    let (desk, cluster) = (desk(&format!("name = 'mock'\n{driver}"), ""), MockCluster::start(Flaw::None));
    fs::write(desk.path("system/driver.py"), PYTHON_DRIVER).expect("written");
    fs::write(desk.path("system/lines.py"), include_str!("../../../../systems/lines.py")).expect("written");
    let endpoints = format!("mock.endpoints={}", cluster.members[0]);
    let child = desk.command(&[&DRILL[..], &["--until-stopped", "--set", &endpoints]].concat()).spawn();
    let notes = || fs::read_to_string(desk.path("system/notes")).unwrap_or_default();
    wait_until("the driver has started", || notes().ends_with('\n'));
    let notes = notes();
    let [address, token, prefix] = notes.split_whitespace().collect::<Vec<_>>()[..] else { panic!("{notes}") };
    wait_until("the driver listens", || TcpStream::connect(address).is_ok());
    let outcome = |request: String| {
        let mut stream = TcpStream::connect(address).expect("it listens");
        stream.write_all(format!("{request}\n").as_bytes()).expect("sent");
        let mut reply = [0; 200];
        let bytes = stream.read(&mut reply).unwrap_or_default();
        let _ = stream.shutdown(Shutdown::Both);
        String::from_utf8_lossy(&reply[..bytes]).split_whitespace().nth(1).unwrap_or("closed").to_owned()
    };
    let outcomes = [
        format!("{token} get {prefix}1"),
        format!("1 get {prefix}1"),
        format!("{token} get customer"),
        format!("{token} get quorumbench-0000000000000000-1"),
        format!("{token} drop quorumbench-"),
        format!("{token} drop {prefix}\";"),
    ]
    .map(outcome);
    let child = child.expect("it starts");
    signal(&child, Signal::INT);
    let said = end(child);
    assert_eq!(outcomes, ["ok", "closed", "failed", "failed", "failed", "failed"]);
    assert!(!format!("{said:?}{}", text_of_files(&desk.path("results"))).contains(token));
}

#[test]
fn no_error_of_a_config_quotes_a_value_that_may_hold_a_login() {
    const CONFIG: &str = "name = 'x'\ncluster.protocol = 'etcd'\n";
    let overrides = [
        "etcd.endpoints=host=a port=1 password=planted",
        "etcd.endpoints=jdbc:postgresql://a:1/db?password=planted",
        "etcd.endpoints=rediss://:planted/x=@a:1/0",
        "etcd.endpoints=a:1/db?password=planted",
        "etcd.endpoints=a:1:db:me:planted",
        "etcd.endpoints=me:planted",
        "etcd.endpoints=planted\\@a",
        "endpoints=\"me:planted@a",
        "zookeeper.endpoints=me:planted@a",
        "etcd.user=me/planted",
        "etcd.key=planted\nplanted",
        "etcd.endpoint=me:planted@a",
        "pasword=planted",
        "postgres://me:planted@a/db?ssl=true",
    ];
    let lines = [
        "etcd.endpoints = [\n'a:1',\n'me:planted@b:1',\n]",
        "etcd.endpoints = [\n'me:planted@b:1' 'a:1',\n]",
        "etcd.endpoints = me:planted@a",
        "etcd = { user = 'me:planted', quota = 'none' }",
        "etcd.url = 'me:planted@a'",
    ];
    let of_overrides = overrides.map(|set| Spec::parse(CONFIG, "x.toml", &[set.into()]));
    let of_lines = lines.map(|line| Spec::parse(&format!("{CONFIG}{line}"), "x.toml", &[]));
    // Results store the command line, and those of `tune` the config too.
    let replaced = Spec::parse(&format!("{CONFIG}{}", lines[0]), "x.toml", &["etcd.endpoints=a:1".into()]);
    for (index, parsed) in of_overrides.into_iter().chain(of_lines).chain([replaced]).enumerate() {
        let Err(error) = parsed else { panic!("case {index} is accepted") };
        assert!(!format!("{error} {error:?}").contains("planted"), "{error}");
    }
}

#[test]
fn neither_an_error_nor_a_dry_run_quotes_a_login_of_a_description() {
    for (rest, code) in [
        ("env.A = 'planted'".into(), 0),
        ("env.A = 'planted{nothing}'".into(), 2),
        ("password = 'planted'".into(), 2),
        ("settings.password = '1234'\nenv.A = '{password}'".into(), 2),
        ("settings.api_token = 'planted'\nenv.A = '{api_token}'".into(), 2),
        (format!("{HTTP}headers = ['Bearer planted']"), 2),
        (format!("{HTTP}headers = [\n'A: planted' 'B: c']"), 2),
        (format!("{HTTP}headers = ['Authorization: {{flaw}}']"), 2),
    ] {
        let said = desk(&format!("{LINES}{rest}"), "").run(&[&RUN[..], &["--dry-run"]].concat());
        assert!(said.code == Some(code) && !format!("{said:?}").contains("planted"), "{said:?}");
    }
}

#[test]
fn a_token_in_a_header_is_in_no_output_and_no_file() {
    let headers = "headers = ['X-Api-Key: planted', 'X-Token: {secret}']\n";
    let desk = desk(&format!("name = 'mock'\n{HTTP}{DELETE}{headers}{STATUS}"), "");
    let cluster = MockCluster::start(Flaw::EchoesHead);
    let endpoints = format!("mock.endpoints={}", cluster.members.join(","));
    let mut command = desk.command(&[&DRILL[..], &set_arguments(&[&endpoints, "warmup=0s", "rate=20"])].concat());
    let said = Said::from(command.env("QUORUMBENCH_PASSWORD", PASSWORD).output().expect("it runs"));
    let all = format!("{said:?}{}", text_of_files(&desk.path("results")));
    assert!(
        all.contains("X-Api-Key: [secret]") && all.contains("X-Api-Key: ...") && !all.contains("planted"),
        "{said:?}"
    );
}

#[test]
fn a_token_in_a_request_is_not_quoted_with_that() {
    let requests = "put = 'PUT /put/{key} {value}'\nget = 'GET /get/{key}?access_token=planted'\n";
    let desk =
        desk(&format!("name = 'mock'\n[http]\n{requests}{DELETE}headers = ['X-Token: {{secret}}']\n{STATUS}"), "");
    let cluster = MockCluster::start(Flaw::None);
    let endpoints = format!("mock.endpoints={}", cluster.members.join(","));
    let mut command = desk.command(&[&DRILL[..], &["--set", &endpoints]].concat());
    let said = Said::from(command.env("QUORUMBENCH_PASSWORD", PASSWORD).output().expect("it runs"));
    let all = format!("{said:?}{}", text_of_files(&desk.path("results")));
    assert!(all.contains("access_token=[secret]") && !all.contains("planted"), "{said:?}");
}

#[test]
fn a_connection_string_in_place_of_a_database_is_not_quoted() {
    let set = "postgres.database=postgres://me:planted@a/db";
    let said = Desk::new("").run(&["run", "system-drill", "--system", "postgres", "--dry-run", "--set", set]);
    assert!(said.code == Some(2) && !said.err.contains("planted"), "{said:?}");
}

#[test]
fn a_member_inherits_no_login_and_its_own_is_not_stored() {
    let start = "start = ['sh', '-c', 'env >{here}/notes; echo $OWN; exit 1', '{client}']\nenv.OWN = '{secret}'";
    let desk = desk(&format!("name = 'mock'\ndurability = 'none'\n{start}"), "");
    let mut command = desk.command(&[&RUN[..], &["--set", "replicas=1"]].concat());
    command.envs(["QUORUMBENCH_PASSWORD", "ETCDCTL_USER", "PGPASSWORD"].map(|name| (name, "planted")));
    let said = Said::from(command.output().expect("it runs"));
    let variables = fs::read_to_string(desk.path("system/notes")).expect("the member has run");
    let own = variables.lines().find_map(|line| line.strip_prefix("OWN=")).expect("its own variable");
    assert!(!variables.contains("planted"));
    assert!(!format!("{said:?}{}", text_of_files(&desk.path("results"))).contains(own), "{said:?}");
}

#[test]
fn a_container_gets_its_variables_through_the_environment_of_its_engine() {
    let keys = "image = 'kv:1'\nstart = ['/kv', '{client}']\nenv = { OWN = 'planted', HOME = '/data' }";
    let desk = desk(&format!("name = 'mock'\ndurability = 'none'\n{keys}"), "");
    let notes = desk.path("notes");
    desk.script(
        "docker",
        &format!("[ $1 != run ] || {{ printf '%s\\n' \"$OWN $HOME\" \"$*\" >{}; exit 1; }}", notes.display()),
    );
    let mut command = desk.command(&[&RUN[..], &["--set", "replicas=1"]].concat());
    command.env("PATH", desk.folder.path()).env("HOME", "/mine").output().expect("it runs");
    let notes = fs::read_to_string(notes).expect("the engine has run");
    let (variables, arguments) = notes.split_once('\n').expect("two lines");
    assert_eq!(variables, "planted /mine");
    assert!(arguments.contains("--env=OWN --env=HOME=/data") && !arguments.contains("planted"), "{arguments}");
}

#[test]
fn a_password_leaves_this_machine_in_plain_text_only_on_request() {
    let http = |headers: &str| format!("{HTTP}{DELETE}headers = [{headers}]");
    let driver = "driver = ['./mock', '{driver}', '{endpoints}', '{ca}']\n";
    let is_refused = |desk: &Desk, password: &str, set: &[&str]| {
        let mut command = desk.command(&[&DRILL[..], &["--dry-run"], &set_arguments(set)].concat());
        let said = Said::from(command.env("QUORUMBENCH_PASSWORD", password).output().expect("it runs"));
        assert_eq!(said.code, Some(0), "{said:?}");
        said.err.contains("it cannot run here") && said.err.contains("mock.plaintext_password=true")
    };
    let far = "mock.endpoints=127.0.0.1:1,db.invalid:1";
    for (description, user, password, reveals) in [
        (http("'X-Token: {secret}'"), "none", "a", true),
        (http("'X-Token: {secret}'"), "none", "", false),
        (http("'Authorization: Bearer a'"), "none", "", true),
        (http("'Accept: a'"), "me", "a", true),
        (http("'Accept: a'"), "none", "a", false),
        ("wire = 'etcd'".into(), "me", "a", true),
        (driver.into(), "none", "a", true),
        (driver.into(), "none", "", false),
        (format!("{driver}challenge_response = true"), "none", "a", false),
        (String::new(), "none", "a", false),
    ] {
        let (desk, user) = (desk(&format!("name = 'mock'\n{description}"), ""), &format!("mock.user={user}"));
        assert_eq!(is_refused(&desk, password, &[far, user]), reveals, "{description}");
        if reveals {
            assert!(!is_refused(&desk, password, &[far, user, "mock.plaintext_password=true"]));
            assert!(!is_refused(&desk, password, &["mock.endpoints=localhost:1,[::1]:1,127.0.0.2:1", user]));
        }
    }
}
