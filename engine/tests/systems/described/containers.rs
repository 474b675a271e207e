//! Members in containers of Podman and Docker, from an image of this machine's etcd. Nothing is pulled.

use std::fs;
use std::process::Command;
use std::thread;
use std::time::Duration;

use quorumbench_testing::{skip, wait_until};
use rustix::process::Signal;
use serde_json::{Value as Json, json};

use crate::support::desk::{Desk, ENDLESS, Said, end, fails, signal, whole};
use crate::support::servers::free_address;
use crate::support::set_arguments;
use crate::support::story::number;

const CONFIG: &str = "name = 'x'
load = { rate = 100, reads = 0.3, keys = 'uniform:50' }
run = { warmup = '10ms', duration = '3m', until_answered = 100 }
faults = [
    { case = 'kill', at = '10ms', kind = 'kill', for = '10ms' },
    { case = 'pause', at = '10ms', kind = 'pause', for = '10ms' },
    { case = 'disk', at = '10ms', kind = 'slow-disk', extra = '150ms', target = [0, 1, 2], for = '10ms' },
]";
/// Some machines allow a container no more than these limits.
const CONTAINERS_CONF: &str = "[containers]
default_ulimits = ['nofile=1024:1024', 'nproc=1024:1024']
[engine]
runtime = 'runc'";
/// In the image, etcd has a path that it does not have on the machine.
const IMPORT: &str = r#"mkdir -p root/opt root/bin root/etc && cp "$(command -v etcd)" root/opt/etcd &&
    cp "$(command -v cat)" "$(command -v whoami)" root/bin && echo root:x:0:0::/:/bin/sh >root/etc/passwd &&
    { ldd root/opt/etcd root/bin/* || true; } | grep -o '\s/[^ ]*' | xargs --no-run-if-empty cp --parents --dereference -t root &&
    tar -C root -cf root.tar . && $0 import root.tar "$1""#;
const RUN: [&str; 5] = ["run", "x.toml", "--system", "etcd.toml", "--quiet"];

/// An image that exists while this value lives, and a folder with its description.
struct Image {
    desk: Desk,
    engine: &'static str,
    name: String,
}

impl Image {
    fn import(engine: &'static str, tag: &str) -> Option<Self> {
        if !Command::new(engine).arg("ps").output().is_ok_and(|output| output.status.success()) {
            skip(engine, format!("{engine} is not installed, or does not work"));
            return None;
        }
        let name = format!("localhost/quorumbench-test-{}:{engine}-{tag}", std::process::id());
        let image = Self { desk: Desk::new(CONFIG), engine, name };
        fs::write(image.desk.path("containers.conf"), CONTAINERS_CONF).expect("written");
        let description =
            include_str!("../../../../example/systems/etcd-http.toml").replace("[\"etcd\"", "[\"/opt/etcd\"");
        // As `initdb` does, `whoami` fails for a user without a name.
        let further = format!(
            "image = '{}'\nuser = 'nobody'\nstop = ['/bin/whoami']\nsetup = ['/opt/etcd', '--version']\nenv.ETCD_UNSUPPORTED_ARCH = 'arm64'",
            image.name
        );
        fs::write(image.desk.path("etcd.toml"), format!("{further}\n{description}")).expect("written");
        let said = image.output(Command::new("sh").args(["-c", IMPORT, engine, &image.name]));
        assert_eq!(said.code, Some(0), "{said:?}");
        Some(image)
    }

    fn configured<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        command.current_dir(&self.desk.folder).env("CONTAINERS_CONF", self.desk.path("containers.conf"))
    }

    fn output(&self, command: &mut Command) -> Said {
        self.configured(command).output().expect("it runs").into()
    }

    fn containers(&self) -> usize {
        let arguments =
            ["ps", "--all", "--format={{.Image}}"].into_iter().chain((self.engine == "podman").then_some("--external"));
        self.output(Command::new(self.engine).args(arguments)).out.lines().filter(|image| *image == self.name).count()
    }
}

impl Drop for Image {
    fn drop(&mut self) {
        self.output(Command::new(self.engine).args(["rmi", "--force", &self.name]));
    }
}

#[test]
#[ignore = "long"]
fn members_in_podman_take_faults_and_leave_no_container() {
    let Some(image) = Image::import("podman", "faults") else { return };
    let said = image.output(&mut image.desk.command(&[&RUN[..], &["--check"]].concat()));
    let lines: Vec<Json> = image.desk.stored("points.jsonl").lines().map(whole).collect();
    assert!(said.code == Some(0) && lines.len() == 3, "{said:?}");
    for line in lines {
        let warnings = line["warnings"].to_string();
        assert!(!["unreplicated", "unsynced", "no_sync_delayed"].iter().any(|code| warnings.contains(code)), "{line}");
        assert!(line["described"]["untested_sync"].is_null() && number(&line, "/nodes/each/0/busy") > 0.0, "{line}");
        if line["faults"][0]["kind"] == "slow-disk" {
            assert!(number(&line, "/response_ns/max") >= 150e6, "{line}");
        } else {
            assert!(number(&line, "/faults/0/leader_ns") > 0.0, "{line}");
        }
    }
    assert_eq!(image.containers(), 0);
}

#[test]
#[ignore = "long"]
fn a_killed_run_leaves_no_container() {
    for image in ["podman", "docker"].into_iter().filter_map(|engine| Image::import(engine, "killed")) {
        // The early kills come while the engine is still creating containers.
        for (wanted, delay_ms) in (0..16).map(|step| (0, 50 * step)).chain([(3, 0)]) {
            let mut command = image.desk.command(&[&RUN[..], &ENDLESS, &["--set", "case=kill"]].concat());
            let child = image.configured(&mut command).spawn().expect("it starts");
            wait_until("the members have containers", || image.containers() >= wanted);
            thread::sleep(Duration::from_millis(delay_ms));
            signal(&child, Signal::KILL);
            end(child);
            wait_until("the sweepers have ended", || super::processes_in(&image.desk).is_empty());
            // Docker's daemon removes a container after its client has ended.
            wait_until("the engine has no container", || image.containers() == 0);
        }
    }
}

#[test]
#[ignore = "long"]
fn docker_restarts_members_in_turn_and_refuses_what_it_cannot_do() {
    let Some(image) = Image::import("docker", "rolling") else { return };
    let run = |set: &[&str]| image.output(image.desk.command(&RUN).args(set));
    fails(&run(&["--set", "case=disk"]), 2, &["Docker", "slow-disk"]);
    fails(&run(&["--set", "case=kill", "--set", "emulation=packets", "--set", "delay=1ms"]), 2, &["Docker"]);
    assert!(!image.desk.path("results").exists());
    let load = CONFIG.split("faults").next().expect("a config");
    fs::write(image.desk.path("x.toml"), format!("{load}faults = [{{ at = '10ms', kind = 'rolling-restart' }}]"))
        .expect("written");
    let said = run(&[]);
    assert!(said.code == Some(0) && image.containers() == 0, "{said:?}");
    let line = whole(&image.desk.stored("points.jsonl"));
    assert!((0..3).all(|step| line["faults"][step]["stop"]["outcome"] == "exited"), "{line}");
}

/// The members of a compose file, which are removed with this value.
struct Compose<'a>(&'a Image);

impl Compose<'_> {
    #[track_caller]
    fn run(&self, arguments: &[&str]) -> String {
        let said = self.0.output(Command::new("docker-compose").args(arguments));
        assert_eq!(said.code, Some(0), "{said:?}");
        said.out
    }
}

impl Drop for Compose<'_> {
    fn drop(&mut self) {
        self.0.output(Command::new("docker-compose").args(["down", "--volumes"]));
    }
}

#[test]
#[ignore = "long"]
fn a_drill_sees_the_restart_of_each_member_of_a_compose_file() {
    let Some(image) = Image::import("docker", "compose") else { return };
    if Command::new("docker-compose").arg("--version").output().is_err() {
        return skip("docker", "docker-compose is not installed");
    }
    let endpoints = [(); 3].map(|()| free_address());
    let services = endpoints.iter().enumerate().map(|(id, endpoint)| {
        let command = format!(
            "/opt/etcd --name=m{id} --listen-client-urls=http://0.0.0.0:2379 --advertise-client-urls=http://m{id}:2379 \
             --listen-peer-urls=http://0.0.0.0:2380 --initial-advertise-peer-urls=http://m{id}:2380 \
             --initial-cluster=m0=http://m0:2380,m1=http://m1:2380,m2=http://m2:2380"
        );
        let service = json!({ "image": image.name, "command": command, "ports": [format!("{endpoint}:2379")] });
        (format!("m{id}"), service)
    });
    let file = json!({ "version": "3", "services": services.collect::<serde_json::Map<_, _>>() });
    fs::write(image.desk.path("docker-compose.yml"), file.to_string()).expect("written");
    let compose = Compose(&image);
    compose.run(&["up", "--detach"]);
    let etcdctl = |arguments: &[&str]| {
        image.output(Command::new("etcdctl").args(["--endpoints", &endpoints.join(",")]).args(arguments))
    };
    let await_health = || wait_until("all members serve", || etcdctl(&["endpoint", "health"]).code == Some(0));
    await_health();
    let set = ["protocol=etcd", &format!("etcd.endpoints={}", endpoints.join(","))];
    let mut drill = image.desk.command(&["run", "system-drill", "--until-stopped", "--quiet"]);
    let drill = drill.args(set_arguments(&set)).spawn().expect("it starts");
    let keys = || etcdctl(&["get", "--prefix", "--keys-only", "/quorumbench"]).out.split_whitespace().count();
    let await_writes = || {
        let before = keys();
        wait_until("the drill writes", || keys() > before + 200);
    };
    await_writes();
    for member in ["m0", "m1", "m2"] {
        compose.run(&["stop", member]);
        await_writes();
        compose.run(&["start", member]);
        await_health();
    }
    await_writes();
    signal(&drill, Signal::INT);
    let said = end(drill);
    assert!(said.code == Some(0) && endpoints.iter().all(|endpoint| said.out.contains(endpoint)), "{said:?}");
    assert_eq!(whole(&image.desk.stored("points.jsonl"))["system"]["check"]["lost_writes"], 0);
}
