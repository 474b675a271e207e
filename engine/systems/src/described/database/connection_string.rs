//! Connection strings as providers print them: the URLs of `PostgreSQL`, `MongoDB` and Redis, and libpq's `key=value`.
//!
//! No error quotes any part of one, since a mistyped password can end up in any part.

use std::env;
use std::sync::LazyLock;

use percent_encoding::percent_decode_str;

use super::{Database, srv};
use crate::adapter::address::WrittenEndpoint;
use crate::adapter::secret::{URL, add_login};

/// A connection string, as keys of the system's table.
#[derive(Clone, Debug)]
pub(crate) struct ConnectionString {
    database: Database,
    /// Each is `HOST` or `HOST:PORT`.
    hosts: Vec<String>,
    /// The ports of libpq's option `port`: one for all hosts, or one for each.
    ports: Vec<String>,
    has_tls: bool,
    /// The keys besides `endpoints`. A later one replaces an earlier one.
    keys: Vec<(&'static str, String)>,
    password: Option<String>,
    /// The number of options so far, by which an error names one.
    options: usize,
}

impl ConnectionString {
    /// Returns the one in the variable. From then on, no message quotes its password.
    pub(super) fn of_environment() -> Result<&'static Self, String> {
        static PARSED: LazyLock<Result<ConnectionString, String>> = LazyLock::new(|| {
            let missing =
                || format!("the variable {URL} is not set; set it to a connection string, or name the endpoints");
            let text = env::var(URL).ok().filter(|text| !text.trim().is_empty()).ok_or_else(missing)?;
            let parsed = ConnectionString::parse(&text)?;
            parsed.password.iter().for_each(|password| add_login(password));
            Ok(parsed)
        });
        PARSED.as_ref().map_err(Clone::clone)
    }

    /// Parses one, and looks up the name of `mongodb+srv://`.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        // A file of variables may keep the quotes around a value.
        let text = text.trim();
        let text =
            ['"', '\''].into_iter().find_map(|quote| text.strip_prefix(quote)?.strip_suffix(quote)).unwrap_or(text);
        match text.strip_prefix("jdbc:").unwrap_or(text).split_once("://") {
            Some((scheme, rest)) if !scheme.contains('=') => Self::of_url(&scheme.to_ascii_lowercase(), rest),
            _ => Self::of_pairs(text),
        }
    }

    /// Returns its keys, without the password.
    pub(super) fn keys_for(&self, database: Database) -> Result<Vec<(&'static str, String)>, String> {
        if self.database != database {
            let (own, other) = (self.database.name(), database.name());
            return Err(format!(
                "the connection string is for the wire protocol {own}, and not {other}; check --system"
            ));
        }
        Ok([("endpoints", self.endpoints()?)].into_iter().chain(self.keys.iter().cloned()).collect())
    }

    /// Returns its password, if these are its own endpoints.
    pub(super) fn password_for(&self, endpoints: &str) -> Option<String> {
        self.password.clone().filter(|_| self.endpoints().is_ok_and(|own| own == endpoints))
    }

    fn new(database: Database) -> Self {
        Self {
            database,
            hosts: Vec::new(),
            ports: Vec::new(),
            has_tls: false,
            keys: Vec::new(),
            password: None,
            options: 0,
        }
    }

    fn of_url(scheme: &str, rest: &str) -> Result<Self, String> {
        let mut url = Self::new(match scheme {
            "postgres" | "postgresql" => Database::Postgres,
            "mongodb" | "mongodb+srv" => Database::MongoDb,
            "redis" | "rediss" | "valkey" | "valkeys" => Database::Resp,
            _ => return Err(UNKNOWN_FORM.into()),
        });
        url.has_tls = matches!(scheme, "rediss" | "valkeys" | "mongodb+srv");
        // People leave `@`, `/` and `?` in a password unescaped, and `@` in an option.
        let is_query = |&start: &usize| rest[start..].split('@').next().is_some_and(|text| text.contains('='));
        let query_start = rest.match_indices('?').map(|(start, _)| start).find(is_query).unwrap_or(rest.len());
        let (login, rest) = rest[..query_start].rfind('@').map_or(("", rest), |at| (&rest[..at], &rest[at + 1..]));
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (hosts, path) = rest.split_once('/').unwrap_or((rest, ""));
        let (user, password) = match login.split_once(':') {
            // `redis-cli` takes a single word before the host for the password.
            None if url.database == Database::Resp => ("", login),
            parts => parts.unwrap_or((login, "")),
        };
        url.set("user", &decoded(user));
        url.password = Some(decoded(password)).filter(|password| !password.is_empty());
        url.set("database", &decoded(path));
        url.hosts = hosts.split(',').filter(|host| !host.is_empty()).map(decoded).collect();
        let mut options = query.to_owned();
        if url.database == Database::MongoDb {
            url.set("auth_source", &decoded(path));
        }
        if scheme == "mongodb+srv" {
            let seeds = srv::look_up(hosts)
                .map_err(|error| format!("its name cannot be looked up: {error}; check the name"))?;
            (url.hosts, options) = (seeds.members, format!("{}&{query}", seeds.options));
        }
        for option in options.split('&').filter(|option| !option.is_empty()) {
            let (name, value) = option.split_once('=').ok_or("an option has no value; write NAME=VALUE")?;
            url.set_option(name, &decoded(value))?;
        }
        Ok(url)
    }

    /// Parses libpq's `key=value`, in which a value may be in single quotes, and a backslash escapes any character.
    fn of_pairs(mut text: &str) -> Result<Self, String> {
        let mut pairs = Self::new(Database::Postgres);
        while !text.is_empty() {
            let (name, rest) = text.split_once('=').ok_or(UNKNOWN_FORM)?;
            let rest = rest.trim_start();
            let is_quoted = rest.starts_with('\'');
            let mut characters = rest[usize::from(is_quoted)..].chars();
            let mut value = String::new();
            loop {
                match characters.next() {
                    Some('\\') => value.extend(characters.next()),
                    Some('\'') if is_quoted => break,
                    Some(character) if is_quoted || !character.is_whitespace() => value.push(character),
                    None if is_quoted => return Err("a quote in the connection string is not closed; close it".into()),
                    _ => break,
                }
            }
            pairs.set_option(name.trim(), &value)?;
            text = characters.as_str().trim_start();
        }
        Ok(pairs)
    }

    fn set_option(&mut self, name: &str, value: &str) -> Result<(), String> {
        self.options += 1;
        let list = || value.split(',').map(str::to_owned).collect();
        match (self.database, &*name.to_ascii_lowercase(), value) {
            (_, "password", _) => self.password = Some(value.into()),
            (_, "user", _) => self.set("user", value),
            (_, "ssl" | "tls", "true" | "false") => self.has_tls = value == "true",
            (Database::Postgres, "host", _) => self.hosts = list(),
            (Database::Postgres, "port", _) => self.ports = list(),
            (Database::Postgres, "dbname", _) | (Database::Resp, "db", _) => self.set("database", value),
            // The run verifies each certificate.
            (Database::Postgres, "sslmode", "require") => self.set("sslmode", "verify-full"),
            // These are the run's defaults.
            (Database::Postgres, "sslmode", "allow" | "prefer")
            | (Database::Postgres, "sslrootcert", "system")
            | (Database::MongoDb, "authmechanism", "DEFAULT" | "SCRAM-SHA-1" | "SCRAM-SHA-256") => {}
            (Database::Postgres, "sslmode", "verify-full" | "verify-ca" | "disable") => self.set("sslmode", value),
            (_, "sslrootcert" | "tlscafile" | "ssl_ca_certs", _) => self.set("ca", value),
            (_, "sslcert" | "ssl_certfile", _) => self.set("cert", value),
            (_, "sslkey" | "ssl_keyfile", _) => self.set("key", value),
            (Database::MongoDb, "tlscertificatekeyfile", _) => {
                ["cert", "key"].into_iter().for_each(|key| self.set(key, value));
            }
            (Database::MongoDb, "authsource", _) => self.set("auth_source", value),
            (Database::MongoDb, "w", _) => self.set("w", value),
            (Database::MongoDb, "journal", _) => self.set("journal", value),
            (Database::MongoDb, "readconcernlevel", _) => self.set("read_concern", value),
            (Database::MongoDb, "readpreference", _) => {
                self.set("read_preference", value.trim_end_matches("Preferred"));
            }
            (_, name, _) if OF_LIBRARIES.contains(&name) => {}
            _ => {
                return Err(format!(
                    "option number {} of the connection string is unknown, or has a value that the run does not support; it knows {}",
                    self.options,
                    match self.database {
                        Database::Postgres =>
                            "host, port, user, password, dbname, sslmode, sslrootcert, sslcert and sslkey",
                        Database::MongoDb => {
                            "authSource, tls, tlsCAFile, tlsCertificateKeyFile, w, journal, readConcernLevel and readPreference"
                        }
                        Database::Resp => "db, ssl_ca_certs, ssl_certfile and ssl_keyfile",
                    }
                ));
            }
        }
        Ok(())
    }

    fn set(&mut self, key: &'static str, value: &str) {
        // Each server has this user, and an old one takes no name in its login.
        let is_default = self.database == Database::Resp && (key, value) == ("user", "default");
        if !value.is_empty() && !is_default {
            self.keys.retain(|&(other, _)| other != key);
            self.keys.push((key, value.into()));
        }
    }

    /// Returns the value of the key `endpoints`.
    fn endpoints(&self) -> Result<String, String> {
        let invalid =
            |flaw| format!("a host of the connection string {flaw}; write HOST or HOST:PORT, and no Unix socket");
        let scheme = if self.has_tls { "https://" } else { "" };
        let mut endpoints = Vec::new();
        for (index, host) in self.hosts.iter().enumerate() {
            let port = self.ports.get(index).or(self.ports.first()).filter(|port| !port.is_empty());
            let port = port.map_or(Some(self.database.usual_port()), |port| port.parse().ok());
            endpoints.push(format!("{scheme}{}", WrittenEndpoint::parse(host, port).map_err(invalid)?));
        }
        if endpoints.is_empty() { Err(invalid("is missing")) } else { Ok(endpoints.join(",")) }
    }
}

fn decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into()
}

const UNKNOWN_FORM: &str = "the connection string has an unknown form; begin it with postgresql://, mongodb://, mongodb+srv://, \
                            redis:// or rediss://";

/// Options for the discovery, pools, retries and timeouts of a client library, whose work the run does itself. A verified
/// certificate gives the protection of channel binding.
#[rustfmt::skip]
const OF_LIBRARIES: [&str; 22] = [
    "application_name", "channel_binding", "client_encoding", "connect_timeout", "gssencmode", "pgbouncer", "target_session_attrs",
    "appname", "compressors", "connecttimeoutms", "directconnection", "maxidletimems", "maxpoolsize", "minpoolsize", "replicaset",
    "retryreads", "retrywrites", "serverselectiontimeoutms", "sockettimeoutms", "wtimeoutms",
    "protocol", "ssl_cert_reqs",
];

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the keys and the password of a connection string, as text.
    fn read(text: &str) -> Result<String, String> {
        let parsed = ConnectionString::parse(text)?;
        let keys = parsed.keys_for(parsed.database)?;
        let password = parsed.password_for(&keys[0].1).map(|password| ("password", password));
        Ok(keys.into_iter().chain(password).map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn the_usual_forms_give_their_keys() {
        for (text, expected) in [
            ("postgresql://app@db/shop", "endpoints=db:5432 user=app database=shop"),
            (
                "'postgres://app:a%20b@[::1]:7,db?sslmode=require&channel_binding=require'\n",
                "endpoints=[::1]:7,db:5432 user=app sslmode=verify-full password=a b",
            ),
            ("postgres://app:p@s/s?@db?application_name=a@b", "endpoints=db:5432 user=app password=p@s/s?"),
            (r"host=a,b port = 7 password='x \' y' dbname=shop", "endpoints=a:7,b:7 database=shop password=x ' y"),
            (
                "mongodb://u:p@a,b:7/shop?replicaSet=rs&tls=true&authSource=admin&w=1",
                "endpoints=https://a:27017,https://b:7 user=u database=shop auth_source=admin w=1 password=p",
            ),
            ("rediss://default:p@cache/2", "endpoints=https://cache:6379 database=2 password=p"),
            ("redis://p@cache:7", "endpoints=cache:7 password=p"),
        ] {
            assert_eq!(read(text).as_deref(), Ok(expected));
        }
    }

    #[test]
    fn an_error_quotes_nothing() {
        for text in [
            "hunter2",
            "mysql://u:hunter2@db",
            "postgres://u:hunter2",
            "postgres://db?hunter2=1",
            "postgres:///shop?password=hunter2",
            "host=/tmp password=hunter2",
            "host=db password='hunter2",
        ] {
            assert!(!read(text).expect_err(text).contains("hunter2"), "{text}");
        }
    }

    #[test]
    fn a_password_is_only_for_the_endpoints_beside_it() {
        let parsed = ConnectionString::parse("redis://:p@cache").expect("a URL");
        assert_eq!([parsed.password_for("cache:6379"), parsed.password_for("other:6379")], [Some("p".into()), None]);
    }
}
