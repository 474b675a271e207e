//! A connection in version 3 of the protocol of `PostgreSQL`. Each command is a transaction of its own, and replies come in order.
//!
//! The session never cancels a query, since a commit that waits for a standby would then succeed without it.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};

use bytes::{Buf as _, BytesMut};
use fallible_iterator::FallibleIterator as _;
use postgres_protocol::IsNull;
use postgres_protocol::message::backend::{DataRowBody, Header, Message};
use postgres_protocol::message::frontend;
use quorumbench_config::spec::{OwnSetting, Point, SettingForm};
use quorumbench_node::settings::quoting::brief;
use quorumbench_protocols::SettingError;

use super::client::{Client, NOT_LOGGED_IN, PIPELINE, POOL};
use crate::adapter::pool::most_connections;
use crate::adapter::tls::{SSLMODE, SslMode, has_tls};
use crate::adapter::{MemberStatus, SessionBuffers, SystemReply, SystemRequest, SystemSession};
use crate::described::encoding::{put_key, put_value, value_of};
use crate::described::quoting::malformed;

mod error;
mod login;

use error::ServerError;
use login::Login;

#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
pub(super) struct Session {
    login: Login,
    system: String,
    table: String,
    /// The connections of all clients; `None` for members that the run starts, which need no guards.
    guarded_pool: Option<i64>,
    is_for_status: bool,
    has_one_address: bool,
    reads_at_followers: bool,
    max_reply_bytes: usize,
    stage: Stage,
    version: String,
    /// The process that the server has named. A pooler makes one up.
    process_id: Option<i32>,
    /// True if the connection keeps its backend, and so its prepared statements.
    has_own_backend: bool,
    is_at_standby: bool,
    statements: [Statement; 2],
    /// True once the server has refused the functions of [`FULL_STATUS`].
    has_plain_status: bool,
    /// The queries that are open, each with the id of its request.
    open: VecDeque<(u64, Query)>,
    /// The row and the error that the first of them has got so far.
    row: Option<DataRowBody>,
    error: Option<ServerError>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    New,
    LoggingIn,
    Inspecting,
    Ready,
    /// A new connection may reach a member that takes the commands.
    Closing,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Query {
    /// Finds out what is behind a new connection.
    Inspect,
    Put,
    Get,
    /// Removes a key or the table.
    Remove,
    Status,
    /// Asks whether a running cluster has room for the run.
    Room,
    Create,
    /// Creates the table again after a failover has lost it. It has no request.
    Recreate,
}

struct Statement {
    name: &'static str,
    text: String,
    /// True once it was sent with its name, and until a command has failed.
    is_prepared: bool,
    /// True if the server may have it although it does not count as prepared.
    may_exist: bool,
}

impl Session {
    pub(super) fn new(client: &Client<'_>) -> Self {
        let table = client.table();
        let pool = client.setting(POOL.name).parse().ok().and_then(|size| most_connections(size).try_into().ok());
        let statement = |name, text| Statement { name, text, is_prepared: false, may_exist: false };
        let put = format!("insert into {table} values ($1, $2) on conflict (k) do update set v = excluded.v");
        Self {
            login: Login::new(client),
            system: client.system.into(),
            statements: [statement("p", put), statement("g", format!("select v from {table} where k = $1"))],
            table,
            guarded_pool: pool.filter(|_| client.settings.is_attached()),
            is_for_status: client.is_for_status,
            has_one_address: client.has_one_address(),
            reads_at_followers: client.settings.reads_at_followers,
            max_reply_bytes: client.max_reply_bytes,
            stage: Stage::New,
            version: String::new(),
            process_id: None,
            has_own_backend: false,
            is_at_standby: false,
            has_plain_status: false,
            open: VecDeque::new(),
            row: None,
            error: None,
        }
    }

    fn send(&mut self, id: u64, request: SystemRequest<'_>, output: &mut BytesMut) -> io::Result<Option<SystemReply>> {
        let table = &self.table;
        let query = match request {
            _ if !self.is_ready() => return Ok(Some(SystemReply::Refused(NOT_LOGGED_IN.into()))),
            SystemRequest::Get(_) if self.is_at_standby && self.has_one_address && !self.reads_at_followers => {
                self.stage = Stage::Closing;
                return Ok(Some(SystemReply::Refused("the connection has reached a standby".into())));
            }
            SystemRequest::Put(key, value) => {
                execute(self.statements[0].prepare(self.has_own_backend, output)?, key, Some(value), output)?;
                Query::Put
            }
            SystemRequest::Get(key) | SystemRequest::StaleGet(key) => {
                execute(self.statements[1].prepare(self.has_own_backend, output)?, key, None, output)?;
                Query::Get
            }
            SystemRequest::Delete(key) => {
                frontend::parse("", &format!("delete from {table} where k = $1"), [], output)?;
                execute("", key, None, output)?;
                Query::Remove
            }
            SystemRequest::DeleteAll(_) => {
                frontend::query(&format!("drop table if exists {table}"), output)?;
                Query::Remove
            }
            SystemRequest::Create(_) if self.guarded_pool.is_some() => return self.ask(id, Query::Room, output),
            SystemRequest::Create(_) => return self.ask(id, Query::Create, output),
            SystemRequest::Status => return self.ask(id, Query::Status, output),
            _ => return Ok(Some(SystemReply::Failed(format!("PostgreSQL has no request {request:?}")))),
        };
        self.open.push_back((id, query));
        Ok(None)
    }

    /// Sends a query without parameters. Its request has no reply yet.
    fn ask(&mut self, id: u64, query: Query, output: &mut BytesMut) -> io::Result<Option<SystemReply>> {
        let table = &self.table;
        let text = match query {
            Query::Inspect if self.guarded_pool.is_some() => &format!(
                "{INSPECT}, (select count(*) - 1 from pg_stat_activity where application_name = '{table}' and state = 'active')"
            ),
            Query::Inspect => INSPECT,
            Query::Status if self.has_plain_status => PLAIN_STATUS,
            Query::Status => FULL_STATUS,
            Query::Room => ROOM,
            _ => &format!("create table if not exists {table} (k text primary key, v text not null)"),
        };
        frontend::query(text, output)?;
        self.open.push_back((id, query));
        Ok(None)
    }

    fn on_message(&mut self, message: Message, buffers: &mut SessionBuffers) -> io::Result<()> {
        match message {
            Message::ParameterStatus(body) => match body.name()? {
                "server_version" => self.version = brief(body.value()?.split(' ').next().unwrap_or_default()),
                _ => return Ok(()),
            },
            Message::BackendKeyData(body) => self.process_id = Some(body.process_id()),
            Message::NoticeResponse(body) => {
                let notice = ServerError::of(body.fields())?;
                if notice.ends_wait_for_standbys() {
                    self.error = Some(notice);
                }
            }
            message if self.stage == Stage::LoggingIn => {
                let is_over = matches!(message, Message::ReadyForQuery(_));
                self.login.on_message(message, &mut buffers.output)?;
                if is_over && self.is_for_status {
                    self.stage = Stage::Ready;
                } else if is_over {
                    self.stage = Stage::Inspecting;
                    self.ask(0, Query::Inspect, &mut buffers.output)?;
                }
            }
            Message::ErrorResponse(body) => {
                let error = ServerError::of(body.fields())?;
                if error.is_fatal || self.open.is_empty() {
                    return Err(io::Error::new(ErrorKind::ConnectionAborted, error.to_string()));
                }
                self.error = Some(error);
            }
            Message::DataRow(body) => self.row = Some(body),
            Message::ReadyForQuery(_) => self.end_query(buffers)?,
            _ => {}
        }
        Ok(())
    }

    fn end_query(&mut self, buffers: &mut SessionBuffers) -> io::Result<()> {
        let (id, query) = self.open.pop_front().ok_or_else(|| malformed("a reply to no query", b"Z"))?;
        let (row, output) = (self.row.take(), &mut buffers.output);
        let reply = match (query, self.error.take()) {
            (Query::Put | Query::Remove | Query::Create, None) => Some(SystemReply::Done),
            (Query::Get, None) => Some(SystemReply::Value(column(row.as_ref(), 0)?.and_then(value_of))),
            (Query::Status, None) => Some(SystemReply::Status(self.status(row.as_ref())?)),
            (Query::Recreate, _) => None,
            // A product that only speaks the protocol may lack these functions.
            (Query::Inspect, error) if error.as_ref().is_none_or(|error| !error.may_pass()) => {
                self.end_inspection(row.as_ref())?;
                None
            }
            (Query::Inspect, error) => return Err(io::Error::other(error.unwrap_or_default().to_string())),
            (Query::Room, error) if error.as_ref().is_none_or(|error| !error.may_pass()) => {
                match self.lack_of_room(row.as_ref())? {
                    Some(reason) => Some(SystemReply::Failed(reason)),
                    None => self.ask(id, Query::Create, output)?,
                }
            }
            (_, error) => self.on_error(id, query, &error.unwrap_or_default(), output)?,
        };
        buffers.replies.extend(reply.map(|reply| (id, reply)));
        Ok(())
    }

    fn on_error(
        &mut self,
        id: u64,
        query: Query,
        error: &ServerError,
        output: &mut BytesMut,
    ) -> io::Result<Option<SystemReply>> {
        if let Query::Put | Query::Get = query {
            // The error may be that of its `Parse`.
            self.statements[usize::from(query == Query::Get)].is_prepared = false;
        }
        if error.is_of_standby() && self.has_one_address {
            self.stage = Stage::Closing;
        }
        Ok(Some(match (query, error.to_reply()) {
            (Query::Get, _) if error.is_of_missing_table() => SystemReply::Value(None),
            // A standby misses the table before it refuses the write.
            (Query::Put | Query::Remove, _) if error.is_of_missing_table() && self.is_at_standby => {
                self.stage = Stage::Closing;
                SystemReply::Refused("it is a standby".into())
            }
            (Query::Remove, _) if error.is_of_missing_table() => SystemReply::Done,
            (Query::Put, reply) if error.is_of_missing_table() => {
                self.ask(0, Query::Recreate, output)?;
                reply
            }
            // A managed service may refuse the functions of the write-ahead log with any error.
            (Query::Status, _) if !self.has_plain_status && !error.may_pass() => {
                self.has_plain_status = true;
                return self.ask(id, Query::Status, output);
            }
            (Query::Create, SystemReply::Failed(why)) => SystemReply::Failed(format!(
                "{why}; the user must be able to create a table in `{}.database`",
                self.system
            )),
            (_, reply) => reply,
        }))
    }

    fn end_inspection(&mut self, row: Option<&DataRowBody>) -> io::Result<()> {
        let process_id = number(row, 0)?;
        self.has_own_backend = process_id.is_some() && process_id == self.process_id.map(i64::from);
        self.is_at_standby = column(row, 1)? == Some(b"t");
        // A backend whose commit waits for a standby outlives its connection. New ones would use up `max_connections`.
        if let Some((busy, _)) = number(row, 2)?.zip(self.guarded_pool).filter(|(busy, pool)| busy >= pool) {
            return Err(io::Error::other(format!("{busy} earlier queries still wait in the server")));
        }
        self.stage = Stage::Ready;
        Ok(())
    }

    /// Returns the reason for which the run must not write to a running cluster, from the reply to [`ROOM`].
    fn lack_of_room(&self, row: Option<&DataRowBody>) -> io::Result<Option<String>> {
        let system = &self.system;
        if let Some(publication) = column(row, 2)? {
            let publication = brief(&String::from_utf8_lossy(publication));
            return Ok(Some(format!(
                "a new table would stop the subscribers of {publication}; set `{system}.database` to another"
            )));
        }
        // CockroachDB has -1 for no limit.
        let (Some(max @ 1..), Some(taken)) = (number(row, 0)?, number(row, 1)?) else { return Ok(None) };
        let (needed, free) = (self.guarded_pool.unwrap_or(0) + OWN_CONNECTIONS, max.saturating_sub(taken));
        Ok((needed > free / 2)
            .then(|| format!("{needed} connections are over half of the {free} free ones; lower `{system}.pool`")))
    }

    fn status(&self, row: Option<&DataRowBody>) -> io::Result<MemberStatus> {
        let is_standby = column(row, 0)?.ok_or_else(|| malformed("a status without a row", b"Z"))? == b"t";
        let timeline = number(row, 1)?;
        Ok(MemberStatus {
            serves: !is_standby || timeline.is_some(),
            leads: !is_standby,
            term: timeline.unwrap_or(0).unsigned_abs(),
            applied: number(row, 2)?.unwrap_or(0).unsigned_abs(),
            max_connections: number(row, 3)?.and_then(|count| usize::try_from(count).ok()),
            version: self.version.clone(),
            response: format!("pg_is_in_recovery() = {is_standby}"),
            ..MemberStatus::default()
        })
    }
}

impl SystemSession for Session {
    fn request(&mut self, id: u64, request: SystemRequest<'_>, buffers: &mut SessionBuffers) {
        let reply = self.send(id, request, &mut buffers.output);
        let reply = reply.unwrap_or_else(|error| Some(SystemReply::Failed(error.to_string())));
        buffers.replies.extend(reply.map(|reply| (id, reply)));
    }

    fn exchange(&mut self, buffers: &mut SessionBuffers) -> io::Result<()> {
        if self.stage == Stage::New {
            self.stage = Stage::LoggingIn;
            self.login.start(if self.is_for_status { "quorumbench" } else { &self.table }, &mut buffers.output)?;
        }
        let invalid = |input: &[u8]| malformed("bytes that are not of PostgreSQL's protocol", input);
        while let Some(header) = Header::parse(&buffers.input).map_err(|_| invalid(&buffers.input))? {
            let length = 1 + header.len() as usize;
            if length > self.max_reply_bytes {
                return Err(invalid(&buffers.input));
            } else if length > buffers.input.len() {
                break;
            }
            // These only confirm a step of a query, which has succeeded unless an error comes before its end.
            if self.stage != Stage::LoggingIn && matches!(header.tag(), b'1' | b'2' | b'3' | b'C' | b'T') {
                buffers.input.advance(length);
                continue;
            }
            let message = Message::parse(&mut buffers.input).ok().flatten().ok_or_else(|| invalid(&[header.tag()]))?;
            self.on_message(message, buffers).map_err(|error| match error.kind() {
                ErrorKind::InvalidInput | ErrorKind::UnexpectedEof => invalid(&[header.tag()]),
                _ => error,
            })?;
        }
        Ok(())
    }

    fn is_ready(&self) -> bool {
        self.stage == Stage::Ready
    }

    fn close(&mut self, buffers: &mut SessionBuffers) {
        frontend::terminate(&mut buffers.output);
    }
}

impl Statement {
    /// Appends its `Parse` if that is needed, and returns its name. A pooler may give each transaction to another backend, so there
    /// the statement has no name, and is parsed each time.
    fn prepare(&mut self, has_own_backend: bool, output: &mut BytesMut) -> io::Result<&'static str> {
        if !has_own_backend {
            return frontend::parse("", &self.text, [], output).map(|()| "");
        }
        if !std::mem::replace(&mut self.is_prepared, true) {
            if std::mem::replace(&mut self.may_exist, true) {
                frontend::close(b'S', self.name, output)?;
            }
            frontend::parse(self.name, &self.text, [], output)?;
        }
        Ok(self.name)
    }
}

pub(super) fn accepts(point: &Point) -> Result<(), SettingError> {
    let reason = match SslMode::of(point) {
        None => "is unknown; it can be auto, verify-full, verify-ca or disable",
        Some(SslMode::VerifyFull | SslMode::VerifyCa) if !point.is_attached() => {
            "needs `endpoints`, since members that the run starts have no TLS; leave it out"
        }
        Some(SslMode::Disable) if has_tls(point) => "is \"disable\", but `ca` or https asks for TLS; leave one out",
        Some(_) => return Ok(()),
    };
    Err(SettingError::new(SSLMODE, reason))
}

/// Appends the messages that run a statement on a key, and on a value if it has one, and that commit it.
fn execute(statement: &str, path: &str, value: Option<&[u8]>, output: &mut BytesMut) -> io::Result<()> {
    let put = |parameter: Option<&[u8]>, output: &mut BytesMut| {
        match parameter {
            None => put_key(output, path),
            Some(value) => put_value(output, value),
        }
        Ok(IsNull::No)
    };
    let parameters = [None, value].into_iter().take(1 + usize::from(value.is_some()));
    frontend::bind("", statement, [], parameters, put, [], output)
        .map_err(|_| io::Error::other("the value is too large"))?;
    frontend::execute("", 0, output)?;
    frontend::sync(output);
    Ok(())
}

/// Returns the text of a column; `None` if it is null, or there is no such column or row.
fn column(row: Option<&DataRowBody>, index: usize) -> io::Result<Option<&[u8]>> {
    let Some(row) = row else { return Ok(None) };
    Ok(row.ranges().nth(index)?.flatten().map(|range| &row.buffer()[range]))
}

fn number(row: Option<&DataRowBody>, index: usize) -> io::Result<Option<i64>> {
    Ok(column(row, index)?.and_then(|text| str::from_utf8(text).ok()?.parse().ok()))
}

pub(super) const SETTINGS: [OwnSetting; 3] = [
    PIPELINE,
    OwnSetting::new(DATABASE, SettingForm::Axis, "\"postgres\"", "the database in which the run creates its table"),
    OwnSetting::new(
        SSLMODE,
        SettingForm::Axis,
        "\"auto\"",
        "verify-full, verify-ca or disable; auto for verify-full if a server of a running cluster offers TLS",
    ),
];
const DATABASE: &str = "database";
/// The connections for the status, and for the run's own requests.
const OWN_CONNECTIONS: i64 = 2;

const INSPECT: &str = "select pg_backend_pid(), pg_is_in_recovery()";
/// The timeline grows with each promotion. A standby has none while it streams from no primary, and hides it from a plain user.
const FULL_STATUS: &str = "select pg_is_in_recovery(), \
    case when pg_is_in_recovery() \
    then (select coalesce(received_tli, 0) from pg_stat_wal_receiver where coalesce(status, 'streaming') = 'streaming') \
    else ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int end, \
    (case when pg_is_in_recovery() then pg_last_wal_replay_lsn() else pg_current_wal_lsn() end - '0/0')::bigint, \
    current_setting('max_connections')";
const PLAIN_STATUS: &str = "select pg_is_in_recovery(), 0";
/// Asks for the limit on connections, for those that others take or may take, and for a publication of all tables.
const ROOM: &str = "select current_setting('max_connections'), \
    coalesce(current_setting('superuser_reserved_connections', true)::int, 0) \
    + (select count(*) from pg_stat_activity where datid is not null and application_name not like 'quorumbench%'), \
    (select min(pubname::text) from pg_publication where puballtables)";

#[cfg(test)]
mod tests {
    use super::super::testing::Peer;
    use super::*;

    const PUT: SystemRequest<'_> = SystemRequest::Put("/q/1", b"\x01\0\0\0\0\0\0\xffZZZZZZZZZZ");

    fn message(tag: u8, body: &[u8]) -> Vec<u8> {
        [&[tag], &(body.len() as u32 + 4).to_be_bytes()[..], body].concat()
    }

    fn then_ready(messages: &[Vec<u8>]) -> Vec<u8> {
        [messages.concat(), message(b'Z', b"I")].concat()
    }

    /// Logs in at a server that names the process 7, and whose backend has this one.
    fn ready(backend: u8) -> Peer {
        let mut peer = Peer::new("postgres", "");
        let login = then_ready(&[message(b'R', &[0; 4]), message(b'K', &[0, 0, 0, 7, 0, 0, 0, 0])]);
        let row = message(b'D', &[0, 2, 0, 0, 0, 1, backend, 0, 0, 0, 1, b'f']);
        peer.answer(&[login, then_ready(&[row])].concat()).expect("a valid login");
        peer
    }

    #[test]
    fn a_statement_is_prepared_once_unless_a_pooler_is_in_between() {
        for (backend, parses) in [(b'7', 1), (b'8', 3)] {
            let mut peer = ready(backend);
            peer.request(&[PUT; 3]);
            assert_eq!(peer.sent().matches("insert into").count(), parses);
        }
    }

    #[test]
    fn a_commit_whose_wait_for_a_standby_was_cancelled_is_unknown() {
        let mut peer = ready(b'7');
        peer.request(&[PUT; 3]);
        let done = message(b'C', b"INSERT 0 1\0");
        let warning = message(b'N', b"SWARNING\0C01000\0Mcanceling wait\0RSyncRepWaitForLSN\0\0");
        let read_only = message(b'E', b"SERROR\0C25006\0Mread-only\0\0");
        let input = [then_ready(&[warning, done.clone()]), then_ready(&[done]), then_ready(&[read_only])].concat();
        let replies = peer.answer(&input).expect("valid replies");
        assert!(
            matches!(replies[..], [SystemReply::Unknown(_), SystemReply::Done, SystemReply::Refused(_)]),
            "{replies:?}"
        );
    }

    #[test]
    fn any_lasting_error_of_the_full_status_leads_to_the_plain_one() {
        let mut peer = ready(b'7');
        peer.request(&[SystemRequest::Status]);
        peer.answer(&then_ready(&[message(b'E', b"SERROR\0C55000\0Mwal_level\0\0")])).expect("a valid error");
        assert!(peer.sent().contains(PLAIN_STATUS));
    }

    #[test]
    fn a_server_that_skips_its_proof_or_speaks_another_protocol_is_refused() {
        let skipped = [message(b'R', b"\0\0\0\x0aSCRAM-SHA-256\0\0"), message(b'R', &[0; 4])].concat();
        for input in [&skipped[..], b"HTTP/1.1 400 Bad Request"] {
            let error = Peer::new("postgres", "").answer(input).expect_err("no login");
            assert_eq!(error.kind(), ErrorKind::PermissionDenied, "{error}");
        }
    }
}
