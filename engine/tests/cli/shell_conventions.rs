//! The habits of a command-line tool: completions, a man page, defaults for the latest runs, and help on keys.

use std::fs;
use std::process::Command;

use quorumbench_config::bundled::CONFIGS;
use quorumbench_config::spec::Spec;

use crate::support::desk::{Desk, Said, fails};
use crate::support::repository::root;

const CONFIG: &str =
    "name = 'x'\ncluster = { protocol = 'gossip', transport = 'population', nodes = 50 }\ngossip.trials = 5";

#[test]
fn bash_completes_subcommands_options_and_bundled_configs() {
    let script = Desk::new("").run(&["completions", "bash"]).out;
    for (line, expected) in [
        ("quorumbench h", "history help"),
        ("quorumbench run --dry", "--dry-run"),
        ("quorumbench run quicks", "quickstart"),
    ] {
        let complete = format!(
            "{script}\nCOMP_WORDS=({line}); COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1))
            _quorumbench quorumbench \"${{COMP_WORDS[-1]}}\" \"${{COMP_WORDS[-2]}}\"; echo \"${{COMPREPLY[*]}}\""
        );
        let said = Said::from(Command::new("bash").args(["-c", &complete]).output().expect("bash runs"));
        assert_eq!(said.out.trim(), expected, "{line}: {}", said.err);
    }
}

#[test]
fn zsh_and_fish_have_the_bundled_configs_beside_files() {
    for (shell, before) in [("zsh", "{_files; compadd "), ("fish", "list tune sim' -a '")] {
        let script = Desk::new("").run(&["completions", shell]).out;
        assert!(script.contains(&format!("{before}{} ", CONFIGS[0].name())) && !script.contains("sweeper"), "{shell}");
    }
}

#[test]
fn the_man_page_has_each_subcommand_with_its_options() {
    let page = Desk::new("").run(&["man"]).out;
    for part in
        [".TH quorumbench 1", ".SH \"QUORUMBENCH RUN\"", ".SH \"QUORUMBENCH TUNE\"", "\\-\\-dry\\-run", "Exit codes"]
    {
        assert!(page.contains(part), "{part}");
    }
    assert!(!page.contains("SWEEPER"));
}

#[test]
fn report_and_compare_take_the_latest_runs() {
    let desk = Desk::new(CONFIG);
    fails(&desk.run(&["report"]), 2, &["there is no run in `results`"]);
    let run = |name: &str| {
        let said = desk.run(&["run", "x.toml", "--quiet", "--set", &format!("name={name}")]);
        said.out.lines().find_map(|line| line.strip_prefix("Results: ")).expect("a folder").to_owned()
    };
    run("one");
    fails(&desk.run(&["compare"]), 2, &["only one run of one"]);
    let [base, _, new] = ["one", "other", "one"].map(run);
    let said = desk.run(&["compare"]);
    assert!(said.code == Some(0) && said.err == format!("comparing {base} and {new}\n"), "{said:?}");
    assert_eq!(desk.run(&["report"]).out, format!("Report: {new}/report.html\n"));
}

#[test]
fn the_folder_of_out_stands_for_its_only_run() {
    let desk = Desk::new(CONFIG);
    for (out, seed) in [("a", "seed=1"), ("b", "seed=2")] {
        assert_eq!(desk.run(&["run", "x.toml", "--quiet", "--out", out, "--set", seed]).code, Some(0));
    }
    let said = desk.run(&["compare", "a", "b"]);
    assert!(said.code == Some(6) && said.out.contains("rounds"), "{said:?}");
}

#[test]
fn the_readme_has_the_times_of_its_configs_and_each_is_within_a_minute() {
    let readme = fs::read_to_string(root().join("README.md")).expect("a README");
    assert!(readme.split_whitespace().count() <= 900);
    let rows: Vec<_> =
        readme.lines().filter_map(|line| line.split_once("| `quorumbench run ")?.1.split_once("` | ")).collect();
    assert!(rows.len() >= 5, "{rows:?}");
    for (name, rest) in rows {
        let seconds: u32 = rest.trim_end_matches(" s |").parse().expect(name);
        let config = CONFIGS.iter().find(|config| config.name() == name).expect(name);
        assert!(seconds <= 60 && config.text.contains(&format!("# Takes about {seconds} s on")), "{name}");
    }
}

#[test]
fn list_looks_for_any_other_word_in_all_descriptions() {
    let desk = Desk::new("");
    for (word, names) in [
        ("Zones", ["lose-a-zone", "network.regions"]),
        ("nvme", ["cost.sync", "storage.durability"]),
        ("bandwidth", ["network.nic", "network.bandwidth"]),
        ("cores", ["cluster.pin", "shared_cores"]),
    ] {
        let said = desk.run(&["list", word]);
        assert!(
            said.code == Some(0) && names.iter().all(|name| said.out.contains(&format!("\n  {name} "))),
            "{said:?}"
        );
    }
    assert!(desk.run(&["list", "network.card"]).out.starts_with("network.nic: "));
    fails(&desk.run(&["list", "failovr"]), 2, &["did you mean failover?"]);
}

#[test]
fn settings_that_an_override_leaves_without_effect_are_named_before_and_after_the_run() {
    let desk = Desk::new(
        "name = 'x'
        cluster = { transport = 'mem', wait = 'yield' }
        storage.durability = 'fsync'
        load.rate = 100
        run = { warmup = '10ms', duration = '100ms' }",
    );
    let planned = desk.run(&["run", "x.toml", "--set", "transport=sim", "--dry-run"]);
    assert!(planned.out.contains("Settings without effect:\n  storage.durability, cluster.wait\n"), "{planned:?}");
    assert!(!planned.out.contains("wait=yield"), "{planned:?}");
    let said = desk.run(&["run", "x.toml", "--set", "transport=sim", "--quiet"]);
    assert!(said.err.contains("note: `cluster.wait` has no effect with `cluster.transport` \"sim\""), "{said:?}");
    let statement = "settings that had no effect: storage.durability and cluster.wait";
    let run = desk.only_run("results");
    let resumed = desk.run(&["run", "--resume", &run.to_string_lossy()]);
    for text in [said.out, resumed.out, desk.stored("report.html")] {
        assert!(text.split_whitespace().collect::<Vec<_>>().join(" ").contains(statement), "{text}");
    }
}

#[test]
fn list_explains_a_key_and_a_bare_name_is_a_config() {
    let desk = Desk::new("");
    let said = desk.run(&["list", "swim.confirmations"]).out;
    assert!(said.contains("  default    `2`\n") && said.contains("`swim.lifeguard` true"), "{said}");
    assert!(desk.run(&["list", "etcd.program"]).out.contains("  needs      the protocol etcd\n"));
    assert!(desk.run(&["list", "faults.kind"]).out.contains("\"kill\""));
    assert!(desk.run(&["list", "durability"]).out.contains("name = \"durability\""));
    assert!(desk.run(&["list", "durability.toml"]).out.contains("name = \"durability\""));
    fails(&desk.run(&["list", "load.rat"]), 2, &["did you mean `load.rate`?"]);
    let page = desk.run(&["list", "keys", "--markdown"]).out;
    for key in Spec::keys() {
        // A key with two names is listed under the one that messages use.
        let written = key.to_string();
        let name = written.trim_matches('`').rsplit('.').next().expect("a name");
        assert!(
            page.contains(&format!(
                "| `{name}` | {}",
                key.default.map_or("required".into(), |default| format!("`{default}`"))
            )),
            "{key}"
        );
    }
}

#[test]
#[ignore = "long unless optimised"]
fn a_dry_run_of_any_bundled_config_fits_a_screen() {
    let desk = Desk::new("");
    for config in CONFIGS.iter() {
        let said = desk.run(&["run", config.name(), "--dry-run"]);
        assert!(said.code == Some(0) && said.out.lines().count() <= 24, "{}", said.out);
    }
    let said = desk.run(&["run", "wan-three-regions", "--dry-run"]);
    assert!(said.out.contains("s of simulated time") && said.out.contains("; replicas in "), "{}", said.out);
}

#[test]
fn an_unknown_flag_that_names_a_key_gets_a_hint_of_set() {
    let desk = Desk::new(CONFIG);
    for (arguments, hint) in [
        (&["run", "x.toml", "--duration", "30s"][..], "--set duration=30s"),
        (&["tune", "x.toml", "--rate=1000"], "--set rate=1000"),
        (&["run", "--cluster.election-timeout", "--quiet"], "--set cluster.election_timeout=VALUE"),
    ] {
        fails(&desk.run(arguments), 2, &[hint]);
    }
    for arguments in [["run", "--nonsense", "1"], ["history", "--rate", "1"]] {
        let said = desk.run(&arguments);
        assert!(said.code == Some(2) && !said.err.contains("--set"), "{said:?}");
    }
}
