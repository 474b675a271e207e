//! The hosts of a run, as `--hosts` names them: a list of names, or a file with more settings.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use toml::de::{DeTable, DeValue};

use crate::text::files::MAX_CONFIG;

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
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct HostEntry {
    pub(super) name: String,
    pub(super) role: Option<HostRole>,
    /// Address that other hosts use, if the host itself does not have it.
    pub(super) address: Option<IpAddr>,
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
/// Most hosts, as many as a run can have nodes.
const MAX_HOSTS: usize = 64;

/// List for programs that this one starts, which connect to its hosts themselves. It is not in
/// [`Interleaving`](crate::analysis::compare::Interleaving), whose fields other programs fill in.
static PASSED: OnceLock<String> = OnceLock::new();

/// Makes programs that measure for this one, such as interleaved builds, use the hosts of this list.
pub(crate) fn pass_to_children(list: &HostList) {
    let _ = PASSED.set(list.text.clone());
}

/// Returns the value of `--hosts` for programs that measure for this one, if they need it.
pub(crate) fn passed_to_children() -> Option<&'static str> {
    PASSED.get().map(String::as_str)
}

impl HostList {
    /// Returns whether a host gets a copy of this program.
    pub(super) fn needs_copy(&self) -> bool {
        self.program.is_none() && self.hosts.iter().any(|host| host.name != HERE)
    }

    /// Reads the value of `--hosts`: names separated by commas, `slurm`, or the path of a TOML file.
    ///
    /// # Errors
    /// [`HostListError`], which names the cause.
    pub fn parse(text: &str) -> Result<Self, HostListError> {
        let list = Self::read(text).and_then(Self::check).map_err(|why| HostListError(format!("{text}: {why}")))?;
        Ok(Self { text: text.to_owned(), ..list })
    }

    fn read(text: &str) -> Result<Self, String> {
        if Path::new(text).extension().is_some_and(|extension| extension.eq_ignore_ascii_case("toml")) {
            let content = MAX_CONFIG.read_to_string(Path::new(text)).map_err(|error| error.to_string())?;
            Self::from_toml(content.trim_start_matches('\u{feff}'))
        } else if text == SLURM {
            Ok(Self::of(SRUN, slurm_hosts()?))
        } else if text.contains(['.', '/']) && Path::new(text).is_file() {
            Err("the name of a file of hosts ends in .toml".into())
        } else {
            // Brackets around an IPv6 address are for ports, which ssh does not take here.
            let name = |name: &str| name.trim().trim_matches(['[', ']']).to_owned();
            Ok(Self::of(SSH, text.split(',').map(name).collect()))
        }
    }

    fn of(reach: &str, names: Vec<String>) -> Self {
        let hosts = names.into_iter().map(|name| HostEntry { name, role: None, address: None }).collect();
        Self { text: String::new(), reach: reach.into(), network: None, folder: None, program: None, hosts }
    }

    fn check(self) -> Result<Self, String> {
        if self.hosts.is_empty() {
            return Err("there is no host in it".into());
        }
        if self.hosts.len() > MAX_HOSTS {
            return Err(format!("{} hosts, and a run has at most {MAX_HOSTS} nodes", self.hosts.len()));
        }
        let mut names = BTreeSet::new();
        for HostEntry { name, .. } in &self.hosts {
            let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.:@[]%/".contains(c);
            if name.is_empty() || name.starts_with('-') || !name.chars().all(is_plain) {
                return Err(format!("{name:?} is not the name of a host"));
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
        for (key, value) in table.get_ref() {
            let place = line(key.span().start);
            let wrong = |why: String| format!("line {place}: {}: {why}", key.get_ref());
            match key.get_ref().as_ref() {
                "reach" => list.reach = string(value.get_ref()).map_err(wrong)?,
                "network" => {
                    list.network = Some(Subnet::parse(&string(value.get_ref()).map_err(wrong)?).map_err(wrong)?);
                }
                "folder" => list.folder = Some(string(value.get_ref()).map_err(wrong)?.into()),
                "program" => {
                    list.program = Some(string(value.get_ref()).map_err(wrong)?).filter(|program| program != COPY);
                }
                "hosts" => {
                    let DeValue::Array(entries) = value.get_ref() else {
                        return Err(wrong("each host is a table, [[hosts]]".into()));
                    };
                    list.hosts = entries
                        .iter()
                        .map(|entry| {
                            let place = line(entry.span().start);
                            HostEntry::from_toml(entry.get_ref()).map_err(|why| format!("line {place}: {why}"))
                        })
                        .collect::<Result<_, _>>()?;
                }
                _ => return Err(wrong("unknown key; there are reach, network, folder, program and [[hosts]]".into())),
            }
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
    value.as_str().map(str::to_owned).ok_or_else(|| "it must be a text in quotes".into())
}

impl HostEntry {
    fn from_toml(value: &DeValue<'_>) -> Result<Self, String> {
        let DeValue::Table(table) = value else { return Err("a host is a table with a name".into()) };
        let mut host = Self { name: String::new(), role: None, address: None };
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
        if host.name.is_empty() { Err("a host has no name".into()) } else { Ok(host) }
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
fn slurm_hosts() -> Result<Vec<String>, String> {
    let said = Command::new("scontrol").args(["show", "hostnames"]).stdin(Stdio::null()).output();
    let said = said.map_err(|error| format!("cannot ask `scontrol show hostnames`: {error}"))?;
    let names: Vec<_> = String::from_utf8_lossy(&said.stdout).split_whitespace().map(str::to_owned).collect();
    if names.is_empty() {
        return Err(
            "`scontrol show hostnames` names none; run this within a job, `salloc -N4 quorumbench run ...`".into()
        );
    }
    Ok(names)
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
    fn errors_in_a_file_name_the_line() {
        for (text, expected) in [
            ("reach = 'ssh'\n[[hosts]]\nname = 'n1'", "reach: {host} is missing"),
            ("\nreech = 'ssh {host}'", "line 2: reech: unknown key"),
            ("folder = 3", "line 1: folder: it must be a text"),
            ("network = '10.1.0.0'", "line 1: network: \"10.1.0.0\" is not a network"),
            ("network = '10.1.0.0/33'", "is not a network"),
            ("[[hosts]]\nname = 'n1'\nfor = 'all'", "\"all\" is neither"),
            ("hosts = ['n1']", "a host is a table"),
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
