//! The wire protocols of databases: RESP, and those of `PostgreSQL` and `MongoDB`.
//!
//! Each is a session without I/O, which logs in, translates requests, and tells a member's role. Pools, TLS, routing and retries
//! are those of all systems.

use quorumbench_config::spec::{OwnSetting, Point, SystemFacts};
use quorumbench_protocols::SettingError;

use crate::adapter::secret::{password, user};
use crate::adapter::{SystemSession, SystemSettings};

mod client;
pub(crate) mod connection_string;
mod mongodb;
mod postgres;
mod resp;
mod scram;
mod srv;

pub(crate) use client::POOL;
use client::{Client, PIPELINE};
use connection_string::ConnectionString;
pub(crate) use mongodb::ReadPreference;

/// The wire protocol of a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Database {
    Resp,
    Postgres,
    MongoDb,
}

/// The login to members that the run starts.
#[derive(Clone, Copy)]
pub(super) struct MemberLogin<'a> {
    pub(super) user: Option<&'a str>,
    /// True if the password is the description's `{secret}`.
    pub(super) has_secret: bool,
}

impl Database {
    pub(super) const ALL: [Self; 3] = [Self::Resp, Self::Postgres, Self::MongoDb];

    /// Returns its value of the key `wire`.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Resp => "resp",
            Self::Postgres => "postgres",
            Self::MongoDb => "mongodb",
        }
    }

    /// Lists its keys in the system's table, except [`POOL`]. A description may give them other defaults.
    pub(super) const fn settings(self) -> &'static [OwnSetting] {
        match self {
            Self::Resp => &resp::SETTINGS,
            Self::Postgres => &postgres::SETTINGS,
            Self::MongoDb => &mongodb::SETTINGS,
        }
    }

    /// Lists the keys that decide when a write is acknowledged. `PostgreSQL` has those in its server.
    pub(crate) const fn write_concern(self) -> &'static [&'static str] {
        match self {
            Self::Resp => &["wait"],
            Self::Postgres => &[],
            Self::MongoDb => &["w", "journal"],
        }
    }

    pub(super) fn facts(self) -> SystemFacts {
        let facts = SystemFacts {
            usual_port: Some(self.usual_port()),
            connections_key: Some(POOL.name),
            pipeline_key: (self != Self::MongoDb).then_some(PIPELINE.name),
            ..SystemFacts::NONE
        };
        match self {
            Self::Resp => SystemFacts {
                variables: Some(|| ConnectionString::of_environment()?.keys_for(Self::Resp)),
                connection_string: Some(|text| ConnectionString::parse(text)?.keys_for(Self::Resp)),
                ..facts
            },
            Self::Postgres => SystemFacts {
                variables: Some(|| ConnectionString::of_environment()?.keys_for(Self::Postgres)),
                connection_string: Some(|text| ConnectionString::parse(text)?.keys_for(Self::Postgres)),
                ..facts
            },
            Self::MongoDb => SystemFacts {
                variables: Some(|| ConnectionString::of_environment()?.keys_for(Self::MongoDb)),
                connection_string: Some(|text| ConnectionString::parse(text)?.keys_for(Self::MongoDb)),
                ..facts
            },
        }
    }

    /// Refuses values of its keys that it cannot take.
    pub(super) fn accepts(self, point: &Point) -> Result<(), SettingError> {
        if !(1..=MAX_PIPELINE).contains(&point.pipeline()) {
            return Err(SettingError::new(PIPELINE.name, format!("must be from 1 to {MAX_PIPELINE}; change it")));
        }
        match self {
            Self::Resp => resp::accepts(point),
            Self::Postgres => postgres::accepts(point),
            Self::MongoDb => mongodb::accepts(point),
        }
    }

    /// Returns whether a client would send a password itself, and not only a proof that it has one.
    pub(super) fn sends_password(self, settings: &SystemSettings) -> bool {
        self == Self::Resp && (password_of(settings).is_some() || resp::sentinel_password().is_some())
    }

    pub(super) fn session(
        self,
        settings: &SystemSettings,
        system: &str,
        login: MemberLogin<'_>,
        is_for_status: bool,
        max_reply_bytes: usize,
    ) -> Box<dyn SystemSession> {
        let (user, password) = if settings.is_attached() {
            (user(&settings.own), password_of(settings))
        } else {
            (login.user, login.has_secret.then(|| settings.secret.clone()))
        };
        let client =
            Client { settings, system, user: user.map(str::to_owned), password, is_for_status, max_reply_bytes };
        match self {
            Self::Resp => Box::new(resp::Session::new(&client)),
            Self::Postgres => Box::new(postgres::Session::new(&client)),
            Self::MongoDb => Box::new(mongodb::Session::new(&client)),
        }
    }

    const fn usual_port(self) -> u16 {
        match self {
            Self::Resp => 6379,
            Self::Postgres => 5432,
            Self::MongoDb => 27017,
        }
    }
}

/// Returns the password of a running cluster. That of a connection string goes only to the endpoints in it.
fn password_of(settings: &SystemSettings) -> Option<String> {
    let endpoints = settings.own.text("endpoints").unwrap_or_default();
    ConnectionString::of_environment().ok().and_then(|it| it.password_for(endpoints)).or_else(password)
}

const MAX_PIPELINE: usize = 1 << 16;

#[cfg(test)]
mod testing;
