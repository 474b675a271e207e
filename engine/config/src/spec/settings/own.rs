//! What a protocol or a system declares about its own settings.

use super::routing::Routing;
use crate::spec::parsing::description_file::DescriptionFacts;

/// A key that a protocol declares for itself.
#[derive(Clone, Copy, Debug)]
pub struct OwnSetting {
    pub name: &'static str,
    pub default: &'static str,
    pub doc: &'static str,
    pub form: SettingForm,
}

/// The values of a protocol's own key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SettingForm {
    /// An axis, with the type of its default.
    Axis,
    /// A single value, with the type of its default.
    Single,
    /// An axis of the size of the clients' pool of connections. It is `auto` by default, and starts from the setting's default.
    Pool,
    /// An axis of paths.
    Paths,
    Path,
    /// A list of words, which is one value.
    Words,
    /// An axis of lists of words.
    WordLists,
}

impl OwnSetting {
    pub const fn new(name: &'static str, form: SettingForm, default: &'static str, doc: &'static str) -> Self {
        Self { name, default, doc, form }
    }
}

/// The properties of a system that decide which configs fit it.
#[derive(Clone, Copy, Debug)]
pub struct SystemFacts {
    /// The port of an endpoint that names none.
    pub usual_port: Option<u16>,
    /// True if its replies have versions, and it takes writes on the condition of one.
    pub has_versions: bool,
    /// True if it takes watches, and has the keys `watchers` and `prefixes`.
    pub has_watches: bool,
    /// The setting of a member that limits the connections from one address.
    pub connection_limit: Option<&'static str>,
    /// The key for the size of the clients' pool of connections to each member; `None` without a pool.
    pub connections_key: Option<&'static str>,
    /// The key for the commands that may be open on one of those connections; `None` for one at a time.
    pub pipeline_key: Option<&'static str>,
    /// Reads the keys that the variables of its own client stand for.
    pub variables: Option<fn() -> FoundKeys>,
    /// Reads the keys that a connection string stands for.
    pub connection_string: Option<fn(&str) -> FoundKeys>,
    /// The routing of its own client. A system with one has the keys `prefix` and `routing`.
    pub routing: Option<Routing>,
    /// `None` unless a file describes the system.
    pub described: Option<DescriptionFacts>,
}

/// The names and values of keys.
type FoundKeys = Result<Vec<(&'static str, String)>, String>;

impl SystemFacts {
    /// The facts of a system without optional properties.
    pub const NONE: Self = Self {
        usual_port: None,
        has_versions: false,
        has_watches: false,
        connection_limit: None,
        connections_key: None,
        pipeline_key: None,
        variables: None,
        connection_string: None,
        routing: None,
        described: None,
    };
}
