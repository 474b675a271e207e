//! Reaching hosts through a stand-in for ssh, which opens a shell on this machine or fails as real hosts do.

use std::fmt::Write as _;
use std::{env, fs};

use super::CONFIG;
use crate::support::desk::{Desk, PROGRAM, Said, fails};
use crate::support::set_arguments;

/// Returns a desk with `count` hosts in `lab.toml`, which has these `settings` too. The script `ssh` takes the place of ssh.
fn desk(count: usize, settings: &str, ssh: &str) -> Desk {
    let desk = Desk::new(CONFIG);
    desk.script("ssh", ssh);
    let mut file = format!("program = '{PROGRAM}'\n{settings}\n");
    (1..=count).for_each(|n| writeln!(file, "[[hosts]]\nname = 'n{n}'\naddress = '127.0.0.1'").expect("text"));
    fs::write(desk.path("lab.toml"), file).expect("written");
    desk
}

/// Runs the config on the hosts of a desk, which is also their home.
fn run(desk: &Desk, options: &[&str]) -> Said {
    let path = format!("{}:{}", desk.path("").display(), env::var("PATH").expect("a path"));
    let mut command = desk.command(&[&["run", "x.toml", "--hosts", "lab.toml"], options].concat());
    command.env("PATH", path).env("HOME", desk.path("")).output().expect("the program runs").into()
}

#[test]
fn a_host_that_refuses_is_quoted_with_the_remedy() {
    for (ssh, parts) in [
        ("echo 'Please login as the user \"ubuntu\".'", ["n1: no shell responds there: Please", "user \"ubuntu\""]),
        ("echo 'me@n1: Permission denied (publickey).' >&2", ["`ControlPath=none`", "reach = \"ssh -T {host} sh\""]),
        ("echo 'Host key verification failed.' >&2", ["log in once by hand", "jump host"]),
        // The kernel sends this signal to a command in the background that reads the terminal.
        ("kill -TTIN 0", ["prompts for input", "`BatchMode` does not apply to a jump host"]),
    ] {
        fails(&run(&desk(1, "", ssh), &["--quiet"]), 1, &parts);
    }
}

#[test]
fn text_that_a_host_prints_later_is_quoted() {
    let ssh = "echo 'QB have'; sh | { read -r line; echo \"$line\"; read -r line; echo \"$line\"; echo 'You have mail'; cat; }";
    let said = run(&desk(1, "", ssh), &["--quiet"]);
    fails(&said, 1, &["n1: the text \"You have mail\" in place of a message", "start-up file"]);
}

#[test]
fn at_most_eight_hosts_log_in_at_a_time() {
    // Each login counts the unfinished ones, and lasts until eight have begun.
    let ssh = "touch began.$$ waits.$$; ls waits.* 2>/dev/null | wc -l >>counts
               until [ $(ls began.* | wc -l) -ge 8 ]; do sleep 0.01; done; sleep 0.1; rm waits.$$";
    let desk = desk(16, "", ssh);
    fails(&run(&desk, &["--quiet"]), 1, &["n16: no shell responds there"]);
    let counts = fs::read_to_string(desk.path("counts")).expect("they were counted");
    let counts: Vec<usize> = counts.lines().map(|count| count.trim().parse().expect("a number")).collect();
    assert!(counts.len() == 16 && counts.iter().all(|&count| count <= 8), "{counts:?}");
}

#[test]
fn a_folder_in_the_home_is_made_for_the_run_and_removed() {
    // The folder `elsewhere` shows what a path that is taken for a relative one would leave behind.
    let desk = desk(2, "folder = '~/logs/deep'", "mkdir -p elsewhere; cd elsewhere; exec sh");
    fs::create_dir(desk.path("logs")).expect("a folder");
    let modified = || fs::metadata(desk.path("logs")).and_then(|logs| logs.modified()).expect("it stays");
    let before = modified();
    let said = run(&desk, &["--set", "durability=page-cache", "--set", "segment=256KiB"]);
    assert_eq!(said.code, Some(0), "{said:?}");
    assert!(modified() > before, "the logs were in it");
    for folder in ["logs", "elsewhere"] {
        assert_eq!(fs::read_dir(desk.path(folder)).expect("a folder").count(), 0, "{folder}");
    }
}

#[test]
fn a_path_in_the_home_means_the_same_without_hosts() {
    let desk = Desk::new(CONFIG);
    let set = set_arguments(&["durability=page-cache", "segment=256KiB", "storage.path=~/logs"]);
    let mut command = desk.command(&[&["run", "x.toml"], &set[..]].concat());
    let said = Said::from(command.env("HOME", desk.path("home")).output().expect("the program runs"));
    assert_eq!(said.code, Some(0), "{said:?}");
    assert!(desk.path("home/logs").exists() && !desk.path("~").exists());
}

#[test]
fn a_file_names_the_hosts_of_a_slurm_job() {
    let desk = Desk::new(CONFIG);
    desk.script("scontrol", "echo n1; echo n2");
    desk.script("srun", "echo \"srun $*\" >&2");
    fs::write(desk.path("lab.toml"), format!("hosts = 'slurm'\nprogram = '{PROGRAM}'")).expect("written");
    fails(&run(&desk, &["--quiet"]), 1, &["n1: no shell responds there: srun --unbuffered", "-w n2 sh"]);
}
