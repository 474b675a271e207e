//! The build with which a rolling restart brings members back: another description, program or setting.
//!
//! The key `upgrade_to` has the changes, so that results store them. Only `--to` loads a description, as only `--system` does.

use std::mem::discriminant;
use std::sync::OnceLock;

use quorumbench_config::spec::{DescriptionFile, Point, parse_setting};
use quorumbench_config::text::joined;
use quorumbench_protocols::{Setting, Settings};

use crate::adapter::keys::UPGRADE_TO;
use crate::adapter::{System, SystemSettings};
use crate::described::description::Description;
use crate::described::parse::parse;
use crate::described::placeholders::setting_text;
use crate::info::SystemInfo;

/// The key of a change that names another description.
pub const DESCRIPTION: &str = "description";

static LOADED: OnceLock<Description> = OnceLock::new();

/// The program and the settings that a member starts with.
#[derive(Clone, Debug)]
pub(crate) struct Build {
    pub(crate) point: Point,
    pub(crate) adapter: &'static dyn System,
    pub(crate) description: Option<&'static Description>,
}

/// Parses the description that an upgrade may name.
///
/// # Errors
/// A mistake in it.
pub fn load(file: &DescriptionFile) -> Result<(), String> {
    let (description, _) = parse(file).map_err(|error| error.to_string())?;
    LOADED.set(description).map_err(|_| "--to takes one description".into())
}

/// Returns that description, if there is one.
pub fn loaded() -> Option<&'static DescriptionFile> {
    LOADED.get().map(|description| &description.file)
}

impl Build {
    /// Returns the build that a system's members begin with.
    pub(crate) fn of(point: &Point) -> Self {
        let info = SystemInfo::of(point.cluster.protocol).expect("the protocol is a system");
        Self { point: point.clone(), adapter: info.adapter, description: info.description }
    }

    /// Returns the build of a point's upgrade; `None` if it has none.
    pub(crate) fn upgraded(point: &Point) -> Result<Option<Self>, String> {
        let Some(text) = point.system_text(UPGRADE_TO) else { return Ok(None) };
        let mut build = Self::of(point);
        for change in text.split(';').map(str::trim) {
            let failed = |why: String| format!("--to {change}: {why}");
            let (key, value) = change.split_once('=').ok_or_else(|| failed("a change must be KEY=VALUE".into()))?;
            let key = [point.cluster.protocol.name(), "cluster"].iter().fold(key.trim(), |key, table| {
                key.strip_prefix(table).and_then(|rest| rest.strip_prefix('.')).unwrap_or(key)
            });
            build = if key == DESCRIPTION { build.with_description() } else { build.with(key, value.trim()) }
                .map_err(failed)?;
        }
        let broken = build.description.and_then(|description| description.broken_constraint(&build.point.settings));
        if let Some((_, why)) = broken {
            return Err(format!("--to {why}"));
        }
        let accepted = build.adapter.accepts(&SystemSettings::of(&build.point));
        accepted.map_err(|error| format!("--to: `{}` {}", error.name, error.reason))?;
        Ok(Some(build))
    }

    /// Takes the loaded description, with its defaults for the settings that the config has not changed.
    fn with_description(mut self) -> Result<Self, String> {
        let name = self.point.cluster.protocol;
        let old = self.description.ok_or_else(|| format!("{name} has no description; name its new program instead"))?;
        let new = LOADED.get().ok_or("only the option loads a description; pass it to this run too")?;
        let why = match () {
            () if new.name != old.name => format!("it describes {}; give both builds the same name", new.name),
            () if new.start.is_empty() => "it has no `start`".into(),
            () if discriminant(&new.wire) != discriminant(&old.wire) || new.database() != old.database() => {
                "it has another wire protocol, and the clients keep theirs".into()
            }
            () if new.peer_ports > old.peer_ports => {
                format!(
                    "members get their ports at the start; use {{peer{}}} in the old description too",
                    new.peer_ports
                )
            }
            () => String::new(),
        };
        if !why.is_empty() {
            return Err(why);
        }
        for (name, default) in &new.settings {
            let old_default =
                old.settings.iter().find(|(other, _)| other == name).map(|(_, it)| default_of(it)).transpose()?;
            let is_changed = old_default.is_some_and(|it| {
                setting_text(&Settings::default().with(name, it), name) != setting_text(&self.point.settings, name)
            });
            if !is_changed {
                self.point.settings = self.point.settings.with(name, default_of(default)?);
            }
        }
        Ok(Self { adapter: new, description: Some(new), ..self })
    }

    fn with(mut self, key: &str, text: &str) -> Result<Self, String> {
        let before = self.restart_text();
        let own = self.description.map_or(&[][..], |description| &description.settings);
        let typed = |default| parse_setting(default, text).map_err(|expected| format!("it must be {expected}"));
        let cluster = &mut self.point.cluster;
        let setting = match (key, own.iter().find(|(name, _)| name == key)) {
            (_, Some((_, default))) => typed(default)?,
            ("program" | "args", _) => Setting::Text(text.into()),
            ("election_timeout" | "heartbeat", _) => {
                let timer = if key == "heartbeat" { &mut cluster.heartbeat } else { &mut cluster.election_timeout };
                let setting = typed("1s")?;
                if let Setting::Duration(time) = setting {
                    *timer = time;
                }
                setting
            }
            _ => {
                let usual = ["program", "args", "election_timeout", "heartbeat"];
                let keys: Vec<&str> = usual.into_iter().chain(own.iter().map(|(name, _)| &**name)).collect();
                return Err(format!("an upgrade of {} can change {}", cluster.protocol, joined(&keys, "and")));
            }
        };
        self.point.settings = self.point.settings.with(key, setting);
        if before.is_some() && before == self.restart_text() {
            return Err("it changes nothing that a restarted member gets; leave it out".into());
        }
        Ok(self)
    }

    fn restart_text(&self) -> Option<String> {
        Some(self.description?.restart_text(&self.point))
    }
}

fn default_of(default: &'static str) -> Result<Setting, String> {
    parse_setting(default, default.trim_matches('"'))
}
