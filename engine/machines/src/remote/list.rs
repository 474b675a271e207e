//! The hosts of a run, as `--hosts` names them: a list of names, or a file with more settings.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use quorumbench_config::text::files::MAX_CONFIG;
use toml::de::{DeTable, DeValue};

use super::names::{self, MAX_HOSTS};

/// Hosts for a run, with the command that reaches them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostList {
    /// The list as it was typed.
    pub(super) text: String,
    /// Command that opens a plain shell on a host, whose name replaces `{host}`.
    pub(super) reach: String,
    /// Network whose addresses the nodes use; by default a host's nodes use the address under which it was reached.
    pub(super) network: Option<Subnet>,
    /// Folder for logs on each host.
    pub(super) folder: Option<PathBuf>,
    /// Program on each host that is already there; by default the conductor copies its own.
    pub(super) program: Option<String>,
    /// The hosts, in the order in which they receive replicas.
    pub(super) hosts: Vec<HostEntry>,
}

/// Host in a list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct HostEntry {
    pub(super) name: String,
    pub(super) role: Option<HostRole>,
    /// Address that other hosts use, if the host itself does not have it.
    pub(super) address: Option<IpAddr>,
    /// The host's name or address on the network according to Slurm, which may differ from `name`.
    pub(super) known_as: Option<String>,
}

/// Kind of nodes that a host is reserved for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HostRole {
    Replicas,
    Clients,
}

/// A range of addresses in CIDR notation (RFC 4632), such as `10.1.0.0/16`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Subnet {
    first: IpAddr,
    prefix: u8,
}

/// Error in a list of hosts.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("--hosts {0}")]
pub struct HostListError(String);

/// Name of a "host" that is this machine, reached without a network.
pub(super) const HERE: &str = "here";
/// Name of the list that Slurm gives to a job.
const SLURM: &str = "slurm";
/// Command that opens a shell over ssh. Keys, users and jump hosts are those of `~/.ssh/config`; a password cannot be typed.
const SSH: &str = "ssh -T -o BatchMode=yes -o ControlPath=none -o ConnectTimeout=10 {host} sh";
/// Command that opens a shell within a Slurm job. `--overlap` leaves the job's cores to the run itself.
const SRUN: &str = "srun --unbuffered --overlap --input=0 -N1 -n1 -w {host} sh";

/// List for programs that this one starts, which connect to its hosts themselves. It is not in
/// `Interleaving`, whose fields other programs fill in.
static PASSED: OnceLock<String> = OnceLock::new();

/// Makes programs that measure for this one, such as interleaved builds, use the hosts of this list.
pub fn pass_to_children(list: &HostList) {
    let _ = PASSED.set(list.text.clone());
}

/// Returns the value of `--hosts` for programs that measure for this one, if they need it.
pub fn passed_to_children() -> Option<&'static str> {
    PASSED.get().map(String::as_str)
}

impl HostList {
    /// Reads the value of `--hosts`: names separated by commas, with ranges such as `n[1-4]`; `slurm`; or the path of a TOML file.
    ///
    /// # Errors
    /// `HostListError`, which names the cause.
    pub fn parse(text: &str) -> Result<Self, HostListError> {
        let list = Self::read(text).and_then(Self::check).map_err(|why| HostListError(format!("{text}: {why}")))?;
        Ok(Self { text: text.to_owned(), ..list })
    }

    fn read(text: &str) -> Result<Self, String> {
        if Path::new(text).extension().is_some_and(|extension| extension.eq_ignore_ascii_case("toml")) {
            let content = MAX_CONFIG.read_to_string(Path::new(text)).map_err(|error| error.to_string())?;
            Self::from_toml(&content)
        } else if text.contains(['.', '/']) && Path::new(text).is_file() {
            Err("the name of a file of hosts ends in .toml".into())
        } else {
            Self::named(text)
        }
    }

    /// Returns the hosts that `text` names, with the command that reaches them by default.
    fn named(text: &str) -> Result<Self, String> {
        if text == SLURM {
            return Ok(Self::of(SRUN, slurm_hosts()?));
        }
        let entry = |name: &String| HostEntry { name: names::for_ssh(name), ..HostEntry::default() };
        Ok(Self::of(SSH, names::expand(text)?.iter().map(entry).collect()))
    }

    fn of(reach: &str, hosts: Vec<HostEntry>) -> Self {
        Self { text: String::new(), reach: reach.into(), network: None, folder: None, program: None, hosts }
    }

    fn check(self) -> Result<Self, String> {
        if self.hosts.is_empty() {
            return Err("the list has no host".into());
        }
        if self.hosts.len() > MAX_HOSTS {
            return Err(names::too_many());
        }
        let mut names = BTreeSet::new();
        for HostEntry { name, .. } in &self.hosts {
            let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.:@[]%/".contains(c);
            if name.is_empty() || name.starts_with('-') || !name.chars().all(is_plain) {
                return Err(format!("{name:?} is not the name of a host"));
            }
            if name.contains(['[', ']']) && !name.contains(':') {
                return Err(format!(
                    "{name:?} is not the name of a host; a range has numbers in brackets, such as n[1-4]"
                ));
            }
            if name != HERE && !names.insert(name) {
                return Err(format!("{name} is listed twice"));
            }
        }
        let all_for = |role| self.hosts.iter().all(|host| host.role == Some(role));
        match (all_for(HostRole::Clients), all_for(HostRole::Replicas)) {
            (true, _) => Err("all hosts are for clients, so none is left for replicas".into()),
            (_, true) => Err("all hosts are for replicas, so none is left for clients".into()),
            _ => Ok(self),
        }
    }

    fn from_toml(text: &str) -> Result<Self, String> {
        let line = |at: usize| text[..at.min(text.len())].matches('\n').count() + 1;
        let table = DeTable::parse(text).map_err(|error| {
            let at = error.span().map_or(0, |span| span.start);
            format!("line {}: {}", line(at), error.message())
        })?;
        let mut list = Self::of(SSH, Vec::new());
        let mut reach = None;
        for (key, value) in table.get_ref() {
            let place = line(key.span().start);
            let wrong = |why: String| format!("line {place}: {}: {why}", key.get_ref());
            match key.get_ref().as_ref() {
                "reach" => reach = Some(string(value.get_ref()).map_err(wrong)?),
                "network" => {
                    list.network = Some(Subnet::parse(&string(value.get_ref()).map_err(wrong)?).map_err(wrong)?);
                }
                "folder" => list.folder = Some(string(value.get_ref()).and_then(|text| folder(&text)).map_err(wrong)?),
                "program" => {
                    list.program = Some(string(value.get_ref()).map_err(wrong)?).filter(|program| program != COPY);
                }
                "hosts" => match value.get_ref() {
                    DeValue::String(text) => {
                        Self { reach: list.reach, hosts: list.hosts, .. } = Self::named(text).map_err(wrong)?;
                    }
                    DeValue::Array(entries) => {
                        // `check` refuses the list, so that further ranges need not be expanded.
                        for entry in entries.iter().take(MAX_HOSTS + 1) {
                            let wrong = |why| format!("line {}: {why}", line(entry.span().start));
                            list.hosts.extend(HostEntry::from_toml(entry.get_ref()).map_err(wrong)?);
                        }
                    }
                    _ => {
                        return Err(wrong(
                            "each host is a table, [[hosts]]; or `hosts` is a string such as \"n[1-4]\" or \"slurm\""
                                .into(),
                        ));
                    }
                },
                _ => {
                    return Err(wrong(
                        "unknown key; the keys are reach, network, folder, program and [[hosts]]".into(),
                    ));
                }
            }
        }
        list.reach = reach.unwrap_or(list.reach);
        if list.reach == SSH {
            list.hosts.iter_mut().for_each(|host| host.name = names::for_ssh(&host.name));
        }
        let names_host = list.reach.contains(PLACEHOLDER) || list.hosts.iter().all(|host| host.name == HERE);
        if names_host {
            Ok(list)
        } else {
            Err(format!("reach: {PLACEHOLDER} is missing, which stands for the host's name"))
        }
    }
}

/// Value of `program` that asks for a copy of the conductor's own.
const COPY: &str = "copy";
/// Part of `reach` that the host's name replaces.
pub(super) const PLACEHOLDER: &str = "{host}";

fn string(value: &DeValue<'_>) -> Result<String, String> {
    value.as_str().map(str::to_owned).ok_or_else(|| "must be a string in quotes".into())
}

/// Refuses a folder in the home of another user, which only a shell could find.
fn folder(text: &str) -> Result<PathBuf, String> {
    let path = PathBuf::from(text);
    if text.starts_with('~') && !path.starts_with("~") {
        return Err(format!("{text:?} begins with ~, which means the home folder only in ~/; give the whole path"));
    }
    Ok(path)
}

impl HostEntry {
    /// Reads a table, which is several hosts if its name has a range.
    fn from_toml(value: &DeValue<'_>) -> Result<Vec<Self>, String> {
        let DeValue::Table(table) = value else { return Err("a host is a table with a name".into()) };
        let mut host = Self::default();
        for (key, value) in table {
            let wrong = |why: String| format!("{}: {why}", key.get_ref());
            let text = string(value.get_ref()).map_err(wrong)?;
            match key.get_ref().as_ref() {
                "name" => host.name = text,
                "for" => {
                    host.role = Some(match text.as_str() {
                        "replicas" => HostRole::Replicas,
                        "clients" => HostRole::Clients,
                        _ => return Err(wrong(format!("{text:?} is neither \"replicas\" nor \"clients\""))),
                    });
                }
                "address" => {
                    host.address = Some(text.parse().map_err(|_| wrong(format!("{text:?} is not an IP address")))?);
                }
                _ => return Err(wrong("unknown key; a host has name, for and address".into())),
            }
        }
        if host.name.is_empty() {
            return Err("a host has no name".into());
        }
        let names = names::expand(&host.name)?;
        if names.len() > 1 && host.address.is_some() {
            return Err(format!("address: {:?} is several hosts, and each needs its own", host.name));
        }
        Ok(names.into_iter().map(|name| Self { name, ..host.clone() }).collect())
    }
}

impl Subnet {
    fn parse(text: &str) -> Result<Self, String> {
        let unfit = || format!("{text:?} is not a network such as 10.1.0.0/16");
        let (first, prefix) = text.split_once('/').ok_or_else(unfit)?;
        let first: IpAddr = first.parse().map_err(|_| unfit())?;
        let prefix: u8 = prefix.parse().map_err(|_| unfit())?;
        let bits = if first.is_ipv4() { 32 } else { 128 };
        if prefix <= bits { Ok(Self { first, prefix }) } else { Err(unfit()) }
    }

    /// Returns whether `address` is in this network.
    pub(super) fn contains(self, address: IpAddr) -> bool {
        let bits = |address: IpAddr| match address {
            IpAddr::V4(address) => (u128::from(address.to_bits()) << 96, 4),
            IpAddr::V6(address) => (address.to_bits(), 6),
        };
        let ((own, family), (other, other_family)) = (bits(self.first), bits(address));
        let differing = (own ^ other).checked_shr(128 - u32::from(self.prefix)).unwrap_or(0);
        family == other_family && differing == 0
    }
}

/// Returns the hosts of the Slurm job that this program runs in.
fn slurm_hosts() -> Result<Vec<HostEntry>, String> {
    let names = scontrol(&["show", "hostnames"])?;
    let names: Vec<&str> = names.split_whitespace().collect();
    if names.is_empty() {
        return Err(
            "`scontrol show hostnames` lists no host; run this within a job, `salloc -N4 quorumbench run ...`".into()
        );
    }
    let nodes = scontrol(&["--oneliner", "show", "node", &names.join(",")])?;
    let entry =
        |&name: &&str| HostEntry { name: name.into(), known_as: node_address(&nodes, name), ..HostEntry::default() };
    Ok(names.iter().map(entry).collect())
}

fn scontrol(arguments: &[&str]) -> Result<String, String> {
    let output = Command::new("scontrol").args(arguments).stdin(Stdio::null()).output();
    let output = output.map_err(|error| format!("cannot run `scontrol {}`: {error}", arguments.join(" ")))?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Returns the `NodeAddr` of a node, from lines of `scontrol show node`. Sites may hide these.
fn node_address(nodes: &str, name: &str) -> Option<String> {
    let line = nodes.lines().find(|line| line.starts_with(&format!("NodeName={name} ")))?;
    line.split(' ').find_map(|field| field.strip_prefix("NodeAddr=")).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(list: &HostList) -> Vec<&str> {
        list.hosts.iter().map(|host| host.name.as_str()).collect()
    }

    #[test]
    fn names_are_separated_by_commas() {
        let list = HostList::parse("n1, user@n2.lan,here,here").expect("four hosts");
        assert_eq!(names(&list), ["n1", "user@n2.lan", "here", "here"]);
        assert!(list.reach.starts_with("ssh -T") && list.reach.contains("{host}"));
    }

    #[test]
    fn an_invalid_host_list_is_refused_with_the_cause() {
        for (text, cause) in [
            ("", "\"\" is not the name"),
            ("n1,,n2", "\"\" is not the name"),
            ("-oProxyCommand=x", "is not the name"),
            ("a b", "is not the name"),
            ("$(x)", "is not the name"),
            ("n1,n2,n1", "n1 is listed twice"),
            ("n[1-2],n2", "n2 is listed twice"),
            ("n[a-d]", "a range has numbers in brackets"),
            ("n[1-4", "a range has numbers in brackets"),
            ("missing.toml", "missing.toml: No such file"),
        ] {
            let error = HostList::parse(text).expect_err(text).to_string();
            assert!(error.contains(cause), "{error}");
        }
    }

    #[test]
    fn a_file_has_more_settings() {
        let text = "reach = 'docker exec -i {host} sh'\r\nnetwork = '10.1.0.0/16'\nfolder = '/mnt/nvme'\nprogram = 'copy'\n\
                    [[hosts]]\nname = 'n1'\n[[hosts]]\nname = 'n4'\nfor = 'clients'\naddress = '203.0.113.7'";
        let list = HostList::from_toml(text).expect("a valid file");
        assert_eq!(names(&list), ["n1", "n4"]);
        assert_eq!((list.folder, list.program), (Some("/mnt/nvme".into()), None));
        assert_eq!(list.hosts[1].role, Some(HostRole::Clients));
        assert_eq!(list.hosts[1].address, Some([203, 0, 113, 7].into()));
        assert_eq!(list.reach, "docker exec -i {host} sh");
    }

    #[test]
    fn ranges_and_addresses_in_brackets_serve_in_a_list_and_in_a_file() {
        let lists = [
            HostList::parse("n[1-2],root@[fd77::1]").map_err(|error| error.to_string()),
            HostList::parse("[n1,n2,root@fd77::1]").map_err(|error| error.to_string()),
            HostList::from_toml("hosts = 'n[1-2],root@[fd77::1]'"),
            HostList::from_toml("hosts = [{name = 'n[1-2]'}, {name = 'root@[fd77::1]'}]"),
        ];
        for list in lists {
            assert_eq!(names(&list.expect("three hosts")), ["n1", "n2", "root@fd77::1"]);
        }
    }

    #[test]
    fn a_node_of_slurm_has_the_address_on_its_line() {
        let nodes =
            "NodeName=n10 Arch=x86_64 NodeAddr=ib10 NodeHostName=a\nNodeName=n1 NodeAddr=10.0.0.1 NodeHostName=b";
        assert_eq!(
            ["n1", "n10", "n2"].map(|name| node_address(nodes, name)),
            [Some("10.0.0.1".into()), Some("ib10".into()), None]
        );
    }

    #[test]
    fn errors_in_a_file_name_the_line() {
        for (text, expected) in [
            ("reach = 'ssh'\n[[hosts]]\nname = 'n1'", "reach: {host} is missing"),
            ("\nreech = 'ssh {host}'", "line 2: reech: unknown key"),
            ("folder = 3", "line 1: folder: must be a string"),
            ("network = '10.1.0.0'", "line 1: network: \"10.1.0.0\" is not a network"),
            ("network = '10.1.0.0/33'", "is not a network"),
            ("[[hosts]]\nname = 'n1'\nfor = 'all'", "\"all\" is neither"),
            ("hosts = ['n1']", "a host is a table"),
            ("hosts = 'n[4-1]'", "line 1: hosts: \"4-1\" is not a number"),
            ("hosts = [{name = 'n[1-2]', address = '192.0.2.1'}]", "each needs its own"),
            ("folder = '~anna/logs'", "give the whole path"),
            ("[[hosts]\n", "line 1"),
        ] {
            let error = HostList::from_toml(text).expect_err(text);
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn a_subnet_has_the_addresses_with_its_prefix() {
        let subnet = |text| Subnet::parse(text).expect("a network");
        let address = |text: &str| text.parse().expect("an address");
        assert!(subnet("10.1.0.0/16").contains(address("10.1.255.3")));
        assert!(!subnet("10.1.0.0/16").contains(address("10.2.0.1")));
        assert!(!subnet("10.1.0.0/16").contains(address("::1")));
        assert!(subnet("0.0.0.0/0").contains(address("192.0.2.1")));
        assert!(subnet("192.0.2.1/32").contains(address("192.0.2.1")));
        assert!(!subnet("192.0.2.1/32").contains(address("192.0.2.2")));
        assert!(subnet("fd00::/8").contains(address("fd12::1")) && !subnet("fd00::/8").contains(address("fe80::1")));
    }
}
