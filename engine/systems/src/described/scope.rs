//! The placeholders that the templates of a description may use, and those that they do use.

use std::collections::BTreeSet;

use quorumbench_config::spec::parsing::template::Template;
use quorumbench_config::spec::{SpecError, nearest};
use quorumbench_node::settings::quoting::brief;

use super::reader::Entry;
use crate::described::http::api::{NUMBER, OF_KEY, OF_VALUE};
use crate::described::placeholders::{
    FIRST, FOLDER, HERE, MAX_PEER_PORTS, OF_ACCESS, OF_CLUSTER, OF_DRIVER, OF_MEMBER, SECRET, further_peer,
};

/// The place of a template, which decides the placeholders that it has besides those of the cluster and the settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    /// A member's command, variable or file.
    Member,
    ListItem,
    Driver,
    /// The name of an image, or the check of a need.
    Cluster,
    /// A request or a text of a response, with these further placeholders.
    Http(&'static [&'static str]),
}

#[derive(Default)]
pub(super) struct Scope {
    pub(super) settings: Vec<String>,
    pub(super) lists: Vec<String>,
    used: BTreeSet<String>,
    uses: usize,
}

impl Scope {
    /// Parses the text of an entry, and refuses a placeholder that its place lacks.
    pub(super) fn template(&mut self, entry: &Entry<'_>, text: &str, place: Place) -> Result<Template, SpecError> {
        let template = Template::parse(text);
        let allowed = if template.placeholders().next().is_some() { self.allowed(place) } else { Vec::new() };
        for name in template.placeholders() {
            self.uses += 1;
            if self.uses > MAX_PLACEHOLDERS {
                return Err(
                    entry.error(&format!("passes the limit of {MAX_PLACEHOLDERS} placeholders in all"), "use fewer")
                );
            }
            if !allowed.iter().any(|each| each == name) && !Self::is_fallback(name, place) {
                return Err(self.refusal(entry, name, &allowed));
            }
            self.used.insert(name.into());
        }
        Ok(template)
    }

    pub(super) fn is_used(&self, name: &str) -> bool {
        self.used.contains(name)
    }

    /// Returns whether a template uses `{secret}`, which no setting or list has replaced.
    pub(super) fn has_secret(&self) -> bool {
        self.is_used(SECRET) && !self.is_own(SECRET)
    }

    /// Returns the number of addresses that a member needs for its peers.
    pub(super) fn peer_ports(&self) -> usize {
        self.used.iter().filter(|name| !self.is_own(name)).filter_map(|name| further_peer(name)).max().unwrap_or(2)
    }

    fn is_own(&self, name: &str) -> bool {
        self.settings.iter().chain(&self.lists).any(|own| own == name)
    }

    /// Returns whether a place has a placeholder whose name a setting or a list may also take, and then replaces it.
    fn is_fallback(name: &str, place: Place) -> bool {
        let has_member = matches!(place, Place::Member | Place::ListItem | Place::Http(_)) || name.starts_with(FIRST);
        name == SECRET
            || further_peer(name).is_some() && has_member
            || place == Place::Driver && OF_ACCESS.contains(&name)
    }

    /// Returns whether a placeholder of this name exists in some place.
    pub(super) fn is_taken(&self, name: &str) -> bool {
        let places =
            [Place::Member, Place::Driver, Place::Http(&OF_KEY), Place::Http(&OF_VALUE), Place::Http(&[NUMBER])];
        places.into_iter().any(|place| self.allowed(place).iter().any(|each| each == name))
    }

    fn allowed(&self, place: Place) -> Vec<String> {
        let own: &[&[&str]] = match place {
            Place::Member => &[&OF_MEMBER, &[HERE, FOLDER]],
            Place::ListItem => &[&OF_MEMBER],
            Place::Cluster => &[&[HERE]],
            Place::Driver => &[&OF_DRIVER, &[HERE, FOLDER]],
            Place::Http(further) => &[further, &OF_MEMBER],
        };
        let mut names: Vec<String> = own.concat().into_iter().chain(OF_CLUSTER).map(str::to_owned).collect();
        names.extend(OF_MEMBER.map(|name| format!("{FIRST}{name}")));
        names.extend_from_slice(&self.settings);
        if place != Place::ListItem {
            names.extend_from_slice(&self.lists);
        }
        names
    }

    fn refusal(&self, entry: &Entry<'_>, name: &str, allowed: &[String]) -> SpecError {
        let shown = brief(name);
        let written = format!("{{{name}}}");
        if self.is_taken(name) || further_peer(name).is_some() || OF_ACCESS.contains(&name) {
            let help = if OF_MEMBER.contains(&name) || further_peer(name).is_some() {
                format!("a driver serves all members, so use a list, as in `lists.all = \"{written}\"`")
            } else {
                "leave it out".into()
            };
            return entry.error_in(&written, &format!("cannot have the placeholder {written}"), &help);
        }
        let meant = name.split_once('.').map_or(name.into(), |(_, last)| format!("{FIRST}{last}"));
        let help = match nearest(&meant, allowed.iter().map(String::as_str)) {
            _ if name.strip_prefix("peer").is_some_and(|number| number.parse::<u64>().is_ok()) => {
                format!("a member has {{peer}}, and {{peer2}} to {{peer{MAX_PEER_PORTS}}}")
            }
            Some(other) => format!("did you mean {{{other}}}?"),
            None => {
                format!("declare `settings.{shown}` or `lists.{shown}`, or write {{{{{shown}}}}} for the text itself")
            }
        };
        entry.error_in(&written, &format!("has the unknown placeholder {{{shown}}}"), &help)
    }
}

/// With the limit on the item of a list, this bounds the text that the templates expand to.
const MAX_PLACEHOLDERS: usize = 1000;
