//! The bundled systems, as far as they can be tested without their servers. `scripts/bundled-systems.sh` runs them.

use std::fs;

use crate::support::desk::{Desk, Said, fails};

const SYSTEMS: [&str; 5] = ["postgres", "mongodb", "valkey", "valkey-cluster", "consul"];

/// Runs the program on a machine that has no other.
fn run_bare(desk: &Desk, arguments: &[&str]) -> Said {
    desk.command(arguments).env("PATH", desk.path("none")).output().expect("it runs").into()
}

#[test]
fn a_missing_server_is_named_with_its_command_before_anything_starts() {
    let desk = Desk::new("");
    for system in SYSTEMS {
        fails(&run_bare(&desk, &["run", "system-failover", "--system", system]), 2, &["install it with `"]);
    }
    assert_eq!(fs::read_dir(&desk.folder).expect("a folder").count(), 1, "only the config");
}

#[test]
fn a_copy_has_the_commands_of_its_original_and_all_files_that_they_name() {
    let desk = Desk::new("");
    let listed = desk.run(&["list"]).out;
    for system in SYSTEMS {
        assert!(listed.contains(system), "{listed}");
        assert_eq!(desk.run(&["list", system, "--copy", "mine"]).code, Some(0));
        let file = format!("mine/{system}.toml");
        assert_eq!(fs::read_to_string(desk.path(&file)).expect("a copy"), desk.run(&["list", system]).out);
        let [original, copy] =
            [system, &file].map(|name| run_bare(&desk, &["run", "system-failover", "--system", name, "--dry-run"]));
        assert!(original.code == Some(0) && copy.code == Some(0), "{original:?} {copy:?}");
        let scripts = |text: &str| {
            text.split_whitespace().filter(|word| word.contains(".py")).map(str::to_owned).collect::<Vec<_>>()
        };
        assert_eq!(scripts(&original.out).len(), scripts(&copy.out).len());
        assert!(scripts(&copy.out).iter().all(|script| fs::exists(script).expect("a path")), "{copy:?}");
    }
}

#[test]
fn a_copy_replaces_no_file_that_was_changed() {
    let desk = Desk::new("");
    fs::write(desk.path("lines.py"), "mine").expect("written");
    fails(&desk.run(&["list", "valkey", "--copy", "."]), 1, &["lines.py exists"]);
    assert!(!desk.path("valkey.toml").exists());
    fails(&desk.run(&["list", "failover", "--copy", "."]), 2, &["postgres, mongodb, valkey, valkey-cluster or consul"]);
}

#[test]
fn a_name_is_the_bundled_system_unless_a_description_has_it() {
    let desk = Desk::new("");
    let plan = |name: &str| run_bare(&desk, &["run", "--system", name, "--dry-run"]);
    // The server itself may be in the folder.
    fs::write(desk.path("consul"), [0x7f, b'E', b'L', b'F', 0, 0xff]).expect("written");
    assert!(plan("consul").out.contains("consul agent") && plan("Consul").out.contains("consul agent"));
    fs::write(desk.path("consul"), "name = 'a'\ndurability = 'none'\nstart = ['mine', '{client}']").expect("written");
    assert!(plan("consul").out.contains("member 0: mine"));
    fails(&plan("postgresql"), 2, &["the bundled systems are postgres"]);
}

#[test]
fn a_drill_needs_no_other_program_and_takes_a_connection_string_without_showing_its_password() {
    let desk = Desk::new("");
    for (system, url, expected) in [
        ("postgres", "postgresql://app:hunter2@localhost/shop?sslmode=disable", "localhost:5432"),
        ("mongodb", "mongodb://app:hunter2@localhost:7,localhost/shop", "localhost:7, localhost:27017"),
        ("valkey", "redis://:hunter2@localhost", "localhost:6379"),
    ] {
        let plan = |endpoints: &str| -> Said {
            let set = format!("{system}.endpoints={endpoints}");
            let mut command = desk.command(&["run", "system-drill", "--system", system, "--set", &set, "--dry-run"]);
            command.env("PATH", desk.path("none")).env("QUORUMBENCH_URL", url).output().expect("it runs").into()
        };
        let words = |said: &Said| format!("{} {}", said.out, said.err).split_whitespace().collect::<Vec<_>>().join(" ");
        for said in [plan("env"), plan(&url.replace(":hunter2", "").replace("//@", "//"))] {
            assert!(
                said.code == Some(0) && words(&said).contains(expected) && !words(&said).contains("hunter2"),
                "{said:?}"
            );
        }
        let said = plan(url);
        assert!(
            said.code == Some(2) && said.err.contains("QUORUMBENCH_URL") && !said.err.contains("hunter2"),
            "{said:?}"
        );
    }
}

#[test]
fn timers_that_patroni_would_change_are_refused() {
    let desk = Desk::new("");
    let plan = |more: &[&str]| {
        let arguments = ["run", "system-failover", "--system", "postgres", "--dry-run", "--set", "postgres.ttl=20"];
        run_bare(&desk, &[&arguments, more].concat())
    };
    fails(&plan(&[]), 2, &["postgres.ttl", "10 + 2 * 10 <= 20"]);
    assert_eq!(plan(&["--set", "postgres.retry_timeout=5"]).code, Some(0));
}

#[test]
fn the_overrides_of_a_description_yield_to_those_of_the_user() {
    let desk = Desk::new("");
    let plan = |more: &[&str]| {
        run_bare(&desk, &[&["run", "system-failover", "--system", "postgres", "--dry-run"], more].concat()).out
    };
    assert_eq!(plan(&[]), plan(&["--set", "budget=170s"]));
    assert_ne!(plan(&[]), plan(&["--set", "budget=5m"]));
}
