//! Members in containers of Podman, from an image of this machine's etcd. Nothing is pulled.

use std::fs;
use std::process::Command;
use std::thread;
use std::time::Duration;

use quorumbench_testing::{skip, wait_until};
use rustix::process::Signal;
use serde_json::Value as Json;

use crate::support::desk::{Desk, ENDLESS, Said, end, signal, whole};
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
const IMPORT: &str = r#"mkdir -p root/opt && cp "$(command -v etcd)" root/opt/etcd &&
    { ldd root/opt/etcd || true; } | grep -o '/[^ ]*' | xargs --no-run-if-empty cp --parents --dereference -t root &&
    tar -C root -cf root.tar . && podman import --quiet root.tar "$0""#;
const RUN: [&str; 5] = ["run", "x.toml", "--system", "etcd.toml", "--quiet"];

/// An image that exists while this value lives, and a folder with its description.
struct Image {
    desk: Desk,
    name: String,
}

impl Image {
    fn import(tag: &str) -> Option<Self> {
        if Command::new("podman").arg("--version").output().is_err() {
            skip("podman", "Podman is not installed");
            return None;
        }
        let image =
            Self { desk: Desk::new(CONFIG), name: format!("localhost/quorumbench-test-{}:{tag}", std::process::id()) };
        fs::write(image.desk.path("containers.conf"), CONTAINERS_CONF).expect("written");
        let description =
            include_str!("../../../../example/systems/etcd-http.toml").replace("[\"etcd\"", "[\"/opt/etcd\"");
        let further = format!(
            "image = '{}'\nsetup = ['/opt/etcd', '--version']\nenv.ETCD_UNSUPPORTED_ARCH = 'arm64'",
            image.name
        );
        fs::write(image.desk.path("etcd.toml"), format!("{further}\n{description}")).expect("written");
        let said = image.output(Command::new("sh").args(["-c", IMPORT, &image.name]));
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
        let arguments = ["ps", "--all", "--external", "--format={{.Image}}"];
        self.output(Command::new("podman").args(arguments)).out.lines().filter(|image| *image == self.name).count()
    }
}

impl Drop for Image {
    fn drop(&mut self) {
        self.output(Command::new("podman").args(["rmi", "--force", &self.name]));
    }
}

#[test]
#[ignore = "long"]
fn members_take_faults_and_leave_no_container() {
    let Some(image) = Image::import("faults") else { return };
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
    let Some(image) = Image::import("killed") else { return };
    // The early kills come while the engine is still creating containers.
    for (wanted, delay_ms) in (0..16).map(|step| (0, 50 * step)).chain([(3, 0)]) {
        let mut command = image.desk.command(&[&RUN[..], &ENDLESS].concat());
        let child = image.configured(&mut command).spawn().expect("it starts");
        wait_until("the members have containers", || image.containers() >= wanted);
        thread::sleep(Duration::from_millis(delay_ms));
        signal(&child, Signal::KILL);
        end(child);
        wait_until("the sweepers have ended", || super::processes_in(&image.desk).is_empty());
        assert_eq!(image.containers(), 0);
    }
}
