//! The values of the placeholders that describe a member and its cluster.

use std::net::SocketAddr;
use std::path::Path;

use quorumbench_config::spec::duration_text;
use quorumbench_config::spec::keys::value::AUTO;
use quorumbench_config::spec::parsing::template::Template;
use quorumbench_machines::host::at_home;
use quorumbench_protocols::Settings;

use crate::adapter::SystemSettings;
use crate::adapter::keys::PLAINTEXT_PASSWORD;
use crate::adapter::secret::{password, user};
use crate::adapter::tls::machine_bundle;

/// Placeholders that differ between members. Those of the first member also exist with the prefix `first.`.
pub(crate) const OF_MEMBER: [&str; 9] =
    ["id", "number", "host", "client", "client_port", "peer", "peer_port", "peer2", "peer2_port"];
pub(crate) const OF_CLUSTER: [&str; 4] = ["members", ELECTION_MS, HEARTBEAT_MS, DURABILITY];
pub(crate) const FIRST: &str = "first.";
pub(crate) const ELECTION_MS: &str = "election_ms";
pub(crate) const HEARTBEAT_MS: &str = "heartbeat_ms";
pub(crate) const DURABILITY: &str = "durability";
/// The folder of the description.
pub(crate) const HERE: &str = "here";
/// The folder in which the process runs.
pub(crate) const FOLDER: &str = "folder";
pub(crate) const OF_DRIVER: [&str; 2] = ["driver", "driver_port"];
/// Placeholders that tell a driver how to reach its cluster. The last five are the keys of the same names.
pub(crate) const OF_ACCESS: [&str; 7] = [ENDPOINTS, "running", "user", "ca", "cert", "key", PLAINTEXT_PASSWORD];
pub(crate) const ENDPOINTS: &str = "endpoints";
/// The placeholders of a member that its endpoint gives a value.
pub(crate) const OF_ENDPOINT: [&str; 3] = ["client", "host", "client_port"];
/// A random password, which all started members of a cluster share; or the password of a running cluster.
pub(crate) const SECRET: &str = "secret";
/// The most addresses that a member has for its peers.
pub(crate) const MAX_PEER_PORTS: usize = 16;

/// Returns the number of a placeholder such as `peer3` or `first.peer3_port`; `None` for any other, also for `peer2`.
pub(crate) fn further_peer(name: &str) -> Option<usize> {
    let name = name.strip_prefix(FIRST).unwrap_or(name);
    let digits = name.strip_suffix("_port").unwrap_or(name).strip_prefix("peer")?;
    (3..=MAX_PEER_PORTS).find(|number| number.to_string() == digits)
}

/// A placeholder that stands for one item for each member.
#[derive(Clone, Debug)]
pub(crate) struct MemberList {
    pub(crate) name: String,
    pub(crate) item: Template,
    pub(crate) separator: String,
    /// True if it leaves out the member whose template it is in.
    pub(crate) has_only_others: bool,
}

/// The values for the templates of one member, which `settings` names.
#[derive(Clone, Copy)]
pub(super) struct Placeholders<'a> {
    pub(super) settings: &'a SystemSettings,
    pub(super) lists: &'a [MemberList],
    pub(super) here: &'a Path,
    /// `None` in requests.
    pub(super) folder: Option<&'a Path>,
    /// `None` outside of a driver's command.
    pub(super) driver: Option<SocketAddr>,
    /// The name and the default of each setting of the description.
    pub(super) own: &'a [(String, String)],
}

impl Placeholders<'_> {
    /// Replaces all placeholders except those of a request's key and value.
    pub(super) fn fill(&self, template: &Template) -> Template {
        template.fill(&|name| match self.lists.iter().find(|list| list.name == name) {
            Some(list) => Some(self.join(list)),
            None => self.value(name, self.settings.member),
        })
    }

    pub(super) fn render(&self, template: &Template) -> String {
        self.fill(template).to_text()
    }

    /// Returns the items of a list. A running cluster has none if they need more than its endpoints.
    fn join(&self, list: &MemberList) -> String {
        let listed = (0..self.members()).filter(|&member| !list.has_only_others || member != self.settings.member);
        let items = listed.map(|member| list.item.fill(&|name| self.value(name, member))).filter(Template::is_filled);
        items.map(|item| item.to_text()).collect::<Vec<_>>().join(&list.separator)
    }

    fn members(&self) -> usize {
        if self.settings.is_attached() { self.settings.endpoints.len() } else { self.settings.cluster.len() }
    }

    fn value(&self, name: &str, member: usize) -> Option<String> {
        let settings = self.settings;
        if self.own.iter().any(|(own, _)| own == name) {
            return setting_text(&settings.own, name);
        }
        match name {
            "driver" => Some(self.driver?.to_string()),
            "driver_port" => Some(self.driver?.port().to_string()),
            HERE => Some(self.here.display().to_string()),
            FOLDER => Some(self.folder?.display().to_string()),
            _ if self.driver.is_some() && OF_ACCESS.contains(&name) => self.of_access(name),
            _ if settings.is_attached() => self.of_endpoint(name, member),
            _ => self.of_started_member(name, member),
        }
    }

    /// Returns the value of a placeholder of [`OF_ACCESS`], which is empty for a key that is not set.
    fn of_access(&self, name: &str) -> Option<String> {
        let settings = self.settings;
        Some(match name {
            ENDPOINTS => {
                let addresses = (0..self.members()).filter_map(|member| self.value("client", member));
                addresses.collect::<Vec<_>>().join(",")
            }
            "running" => settings.is_attached().to_string(),
            PLAINTEXT_PASSWORD => settings.allows_plaintext_password().to_string(),
            "user" => user(&settings.own).unwrap_or_default().into(),
            _ => match settings.own.text(name).ok()? {
                AUTO if name == "ca" && settings.endpoints.iter().any(|it| it.is_secure == Some(true)) => {
                    machine_bundle().display().to_string()
                }
                AUTO => String::new(),
                // The driver runs in a folder of its own.
                path => std::path::absolute(at_home(Path::new(path))).ok()?.display().to_string(),
            },
        })
    }

    fn of_endpoint(&self, name: &str, member: usize) -> Option<String> {
        let endpoint = self.settings.endpoints.get(member)?;
        match name {
            "client" => Some(endpoint.to_string()),
            "host" => Some(endpoint.host.to_str().into()),
            "client_port" => Some(endpoint.port.to_string()),
            SECRET => password(),
            _ => None,
        }
    }

    fn of_started_member(&self, name: &str, member: usize) -> Option<String> {
        let settings = self.settings;
        let (name, member) = name.strip_prefix(FIRST).map_or((name, member), |name| (name, settings.first_leader));
        let ports = settings.cluster.get(member)?;
        Some(match name {
            "id" => member.to_string(),
            "number" => (member + 1).to_string(),
            "host" => ports.client.ip().to_string(),
            "client" => ports.client.to_string(),
            "client_port" => ports.client.port().to_string(),
            "peer" => ports.peers[0].to_string(),
            "peer_port" => ports.peers[0].port().to_string(),
            "peer2" => ports.peers[1].to_string(),
            "peer2_port" => ports.peers[1].port().to_string(),
            "members" => settings.cluster.len().to_string(),
            ELECTION_MS => settings.election_timeout.as_millis().to_string(),
            HEARTBEAT_MS => settings.heartbeat.as_millis().to_string(),
            DURABILITY => settings.durability.name().into(),
            SECRET => settings.secret.clone(),
            _ => {
                let address = settings.further_ports.get(member)?.get(further_peer(name)? - 3)?;
                if name.ends_with("_port") { address.port().to_string() } else { address.to_string() }
            }
        })
    }
}

/// Returns a setting as programs usually take it. A size is a number of bytes.
pub(crate) fn setting_text(own: &Settings, name: &str) -> Option<String> {
    let text = own.count(name).map(|count| count.to_string());
    let text = text.or_else(|_| own.switch(name).map(|is_on| is_on.to_string()));
    let text = text.or_else(|_| own.number(name).map(|number| number.to_string()));
    let text = text.or_else(|_| own.duration(name).map(duration_text));
    text.or_else(|_| own.text(name).map(str::to_owned)).ok()
}
