//! A connection in the wire protocol of `MongoDB`, with `OP_MSG` and one request open at a time.

use std::io;

use bson::raw::{RawBinaryRef, RawBsonRef, RawDocument, RawDocumentBuf, cstr};
use bson::spec::BinarySubtype;
use bson::{RawBson, rawdoc};
use bytes::{Buf as _, BufMut as _, BytesMut};
use md5::{Digest as _, Md5};
use quorumbench_config::spec::{OwnSetting, Point, SettingForm};
use quorumbench_node::settings::quoting::brief;
use quorumbench_protocols::SettingError;

use super::client::{Client, NOT_LOGGED_IN, denied};
use super::scram::{Mechanism, Scram};
use crate::adapter::secret::PASSWORD;
use crate::adapter::{MemberStatus, SessionBuffers, SystemReply, SystemRequest, SystemSession};
use crate::described::encoding::{key_text, put_value, value_of};
use crate::described::quoting::{malformed, quote};

/// The members that get the reads, by the key `read_preference`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadPreference {
    Primary,
    Secondary,
    /// Each member in turn.
    Nearest,
}

pub(super) struct Session {
    system: String,
    user: Option<String>,
    password: Option<String>,
    auth_source: String,
    database: String,
    collection: String,
    write_concern: RawDocumentBuf,
    read_concern: String,
    reads_at_followers: bool,
    is_for_status: bool,
    has_one_address: bool,
    max_reply_bytes: usize,
    version: String,
    stage: Stage,
    /// The number of the last message that was sent.
    message_id: i32,
    /// Buffer for the text of a value.
    value: BytesMut,
}

/// The reply that the session waits for, if any.
enum Stage {
    New,
    Hello,
    Challenge(Scram),
    Proof(Scram),
    /// An old server needs an empty message after its proof.
    EndOfLogin,
    BuildInfo,
    Idle,
    Write(u64),
    Read(u64),
    Drop(u64),
    Status(u64),
    /// A new connection may reach a member that takes the commands.
    Closing,
}

/// The reason for which a command or its write has failed.
struct Failure {
    code: i64,
    text: String,
}

impl ReadPreference {
    /// Returns `None` for an unknown value, and for another wire protocol.
    pub(crate) fn of(point: &Point) -> Option<Self> {
        point.cluster.protocol.info().system?.connection_string?;
        match point.settings.text(READ_PREFERENCE).ok()? {
            "primary" => Some(Self::Primary),
            "secondary" => Some(Self::Secondary),
            "nearest" => Some(Self::Nearest),
            _ => None,
        }
    }
}

impl Session {
    pub(super) fn new(client: &Client<'_>) -> Self {
        let w = client.setting(W);
        let w = w.parse().map_or(RawBson::String(w), RawBson::Int32);
        // The members' own user exists only in that database.
        let is_member = client.user.as_deref() == Some("__system");
        let is_of_load = !client.settings.is_for_upkeep;
        Self {
            system: client.system.into(),
            auth_source: if is_member { "local".into() } else { client.setting("auth_source") },
            database: client.setting("database"),
            collection: client.table(),
            write_concern: rawdoc! { "w": w, "j": client.setting("journal") == "true" },
            read_concern: if is_of_load { client.setting(READ_CONCERN) } else { "local".into() },
            reads_at_followers: client.settings.reads_at_followers
                || is_of_load && client.setting(READ_PREFERENCE) != "primary",
            is_for_status: client.is_for_status,
            has_one_address: client.has_one_address(),
            max_reply_bytes: client.max_reply_bytes,
            user: client.user.clone(),
            password: client.password.clone(),
            version: String::new(),
            stage: Stage::New,
            message_id: 0,
            value: BytesMut::new(),
        }
    }

    fn send(&mut self, command: &RawDocument, stage: Stage, output: &mut BytesMut) {
        self.message_id = self.message_id.wrapping_add(1);
        let length = ((BODY_OFFSET + command.as_bytes().len()) as u32).cast_signed();
        for field in [length, self.message_id, 0, OP_MSG, 0] {
            output.put_i32_le(field);
        }
        output.put_u8(0);
        output.put_slice(command.as_bytes());
        self.stage = stage;
    }

    /// Returns a command on the run's collection that changes it.
    fn write_command(&self, mut command: RawDocumentBuf) -> RawDocumentBuf {
        command.append(cstr!("writeConcern"), &self.write_concern);
        command.append(cstr!("$db"), &*self.database);
        command
    }

    fn find(&self, path: &str, is_stale: bool) -> RawDocumentBuf {
        let level = if is_stale { "local" } else { &self.read_concern };
        let mut command = rawdoc! {
            "find": &*self.collection, "filter": { "_id": key_text(path) }, "limit": 1, "singleBatch": true,
            "readConcern": { "level": level }, "$db": &*self.database,
        };
        if is_stale || self.reads_at_followers {
            command.append(cstr!("$readPreference"), rawdoc! { "mode": "primaryPreferred" });
        }
        command
    }

    fn on_reply(&mut self, body: &RawDocument, buffers: &mut SessionBuffers) -> io::Result<()> {
        let invalid = || malformed("a reply without a field that its command has", body.as_bytes());
        let failure = match number(body, "ok").ok_or_else(invalid)? {
            1 => first_of(body, "writeErrors").map(Failure::of),
            _ => Some(Failure::of(body)),
        };
        let (id, reply) = match (std::mem::replace(&mut self.stage, Stage::Idle), failure) {
            (Stage::Drop(id), Some(Failure { code: NAMESPACE_NOT_FOUND, .. })) => (id, SystemReply::Done),
            // After `Failed`, the run would delete each key, and not tell that the collection is left.
            (Stage::Drop(id), Some(failure)) => (id, SystemReply::Refused(failure.text)),
            (Stage::Write(id) | Stage::Read(id) | Stage::Status(id), Some(failure)) => (id, self.reply_to(failure)),
            (Stage::Write(id) | Stage::Drop(id), None) => match body.get_document("writeConcernError").map(Failure::of)
            {
                Ok(Failure { code: UNKNOWN_WRITE_CONCERN | UNSATISFIABLE_WRITE_CONCERN, text }) => {
                    (id, SystemReply::Failed(format!("{text}; check `{}.w`", self.system)))
                }
                Ok(failure) => (id, SystemReply::Unknown(failure.text)),
                Err(_) => (id, SystemReply::Done),
            },
            (Stage::Read(id), None) => {
                let found = first_of(body.get_document("cursor").map_err(|_| invalid())?, "firstBatch");
                let text = found.map(|document| document.get_str("v")).transpose().map_err(|_| invalid())?;
                (id, SystemReply::Value(text.and_then(|text| value_of(text.as_bytes()))))
            }
            (Stage::Status(id), None) => (id, SystemReply::Status(self.status(body))),
            (Stage::New | Stage::Idle | Stage::Closing, _) => {
                return Err(malformed("a reply to no request", body.as_bytes()));
            }
            // A user may lack the right to ask for the version.
            (Stage::BuildInfo, _) => {
                self.version = brief(body.get_str("version").unwrap_or_default());
                return Ok(());
            }
            (_, Some(Failure { code: AUTHENTICATION_FAILED | MECHANISM_UNAVAILABLE, text })) => {
                let system = &self.system;
                return Err(denied(format!("{text}; check `{system}.user`, `{system}.auth_source` and {PASSWORD}")));
            }
            (_, Some(failure)) => return Err(io::Error::other(failure.text)),
            (stage, None) => return self.go_on_with_login(stage, body, &mut buffers.output),
        };
        buffers.replies.push((id, reply));
        Ok(())
    }

    fn go_on_with_login(&mut self, stage: Stage, body: &RawDocument, output: &mut BytesMut) -> io::Result<()> {
        let payload = body.get_binary("payload").map_or(&[][..], |binary| binary.bytes);
        let source = self.auth_source.clone();
        let continuation = |message: &str| {
            let conversation = body.get_i32("conversationId").unwrap_or(1);
            with_payload(rawdoc! { "saslContinue": 1, "conversationId": conversation, "$db": &*source }, message)
        };
        // An arbiter has no users.
        let user = self.user.as_deref().filter(|_| !body.get_bool("arbiterOnly").unwrap_or(false));
        match (stage, user) {
            (Stage::Hello, Some(user)) => {
                let (mechanism, scram) = self.scram_for(user, body)?;
                let command = rawdoc! {
                    "saslStart": 1, "mechanism": mechanism.name(), "options": { "skipEmptyExchange": true }, "$db": &*source,
                };
                self.send(&with_payload(command, &scram.first_message()), Stage::Challenge(scram), output);
                return Ok(());
            }
            (Stage::Challenge(mut scram), _) => {
                self.send(&continuation(&scram.respond(payload)?), Stage::Proof(scram), output);
                return Ok(());
            }
            (Stage::Proof(scram), _) => {
                scram.verify(payload)?;
                if !body.get_bool("done").unwrap_or(false) {
                    self.send(&continuation(""), Stage::EndOfLogin, output);
                    return Ok(());
                }
            }
            _ => {}
        }
        if self.is_for_status {
            self.send(&rawdoc! { "buildInfo": 1, "$db": "admin" }, Stage::BuildInfo, output);
        }
        Ok(())
    }

    /// Chooses SHA-256 unless the reply to `hello` says that the user has only SHA-1.
    fn scram_for(&self, user: &str, hello: &RawDocument) -> io::Result<(Mechanism, Scram)> {
        let missing =
            || denied(format!("`{}.user` needs a password; put it into the variable {PASSWORD}", self.system));
        let password = self.password.as_deref().ok_or_else(missing)?;
        let is_sha256 = |name: RawBsonRef<'_>| name.as_str() == Some(Mechanism::Sha256.name());
        if hello.get_array("saslSupportedMechs").is_ok_and(|names| !names.into_iter().flatten().any(is_sha256)) {
            let digest = u128::from_be_bytes(Md5::digest(format!("{user}:mongo:{password}")).into());
            return Ok((Mechanism::Sha1, Scram::new(Mechanism::Sha1, user, &format!("{digest:032x}"))?));
        }
        Ok((Mechanism::Sha256, Scram::new(Mechanism::Sha256, user, password)?))
    }

    /// The codes are those of `src/mongo/base/error_codes.yml` in the server's source.
    fn reply_to(&mut self, Failure { code, text }: Failure) -> SystemReply {
        let system = &self.system;
        match code {
            // NotWritablePrimary, NotPrimaryNoSecondaryOk and NotPrimaryOrSecondary.
            10107 | 13435 | 13436 => {
                if self.has_one_address {
                    self.stage = Stage::Closing;
                }
                SystemReply::Refused(text)
            }
            // DuplicateKey, if two upserts of a new key meet.
            11000 => SystemReply::Refused(text),
            // Unauthorized, and its counterpart in Atlas.
            13 | 8000 => SystemReply::Failed(format!(
                "{text}; set `{system}.user` to one with the role readWrite on `{system}.database`"
            )),
            // BadValue, FailedToParse, CommandNotFound, InvalidOptions, InvalidNamespace, NoReplicationEnabled and NotAReplicaSet.
            2 | 9 | 59 | 72 | 73 | 76 | 123 => SystemReply::Failed(format!(
                "{text}; check `{system}.w`, `{system}.read_concern` and `{system}.database`"
            )),
            _ => SystemReply::Unknown(text),
        }
    }

    fn status(&self, hello: &RawDocument) -> MemberStatus {
        let is = |name| hello.get_bool(name).unwrap_or(false);
        let leads = is("isWritablePrimary");
        let last = hello.get_document("lastWrite").and_then(|last| last.get_document("opTime")).ok();
        let position = last.and_then(|last| last.get_timestamp("ts").ok());
        MemberStatus {
            serves: leads || is("secondary") && hello.get_str("primary").is_ok(),
            leads,
            term: last.and_then(|last| u64::try_from(number(last, "t")?).ok()).unwrap_or(0),
            // A position in the oplog is a second, and a counter within it.
            applied: position.map_or(0, |it| u64::from(it.time) << 20 | u64::from(it.increment)),
            is_learner: is("arbiterOnly"),
            version: self.version.clone(),
            response: format!("isWritablePrimary = {leads}"),
            ..MemberStatus::default()
        }
    }
}

impl SystemSession for Session {
    fn request(&mut self, id: u64, request: SystemRequest<'_>, buffers: &mut SessionBuffers) {
        let collection = &*self.collection;
        let (command, stage) = match request {
            _ if !matches!(self.stage, Stage::Idle) => {
                return buffers.replies.push((id, SystemReply::Refused(NOT_LOGGED_IN.into())));
            }
            SystemRequest::Put(key, value) => {
                self.value.clear();
                put_value(&mut self.value, value);
                let text = &*String::from_utf8_lossy(&self.value);
                let update = rawdoc! { "q": { "_id": key_text(key) }, "u": { "v": text }, "upsert": true };
                (self.write_command(rawdoc! { "update": collection, "updates": [update] }), Stage::Write(id))
            }
            SystemRequest::Get(key) => (self.find(key, false), Stage::Read(id)),
            SystemRequest::StaleGet(key) => (self.find(key, true), Stage::Read(id)),
            SystemRequest::Delete(key) => {
                let delete = rawdoc! { "q": { "_id": key_text(key) }, "limit": 1 };
                (self.write_command(rawdoc! { "delete": collection, "deletes": [delete] }), Stage::Write(id))
            }
            SystemRequest::DeleteAll(_) => (self.write_command(rawdoc! { "drop": collection }), Stage::Drop(id)),
            SystemRequest::Status => (rawdoc! { "hello": 1, "$db": "admin" }, Stage::Status(id)),
            _ => return buffers.replies.push((id, SystemReply::Failed(format!("MongoDB has no request {request:?}")))),
        };
        self.send(&command, stage, &mut buffers.output);
    }

    fn exchange(&mut self, buffers: &mut SessionBuffers) -> io::Result<()> {
        if matches!(self.stage, Stage::New) {
            let mut hello = rawdoc! { "hello": 1, "$db": "admin" };
            if let Some(user) = &self.user {
                hello.append(cstr!("saslSupportedMechs"), format!("{}.{user}", self.auth_source));
            }
            self.send(&hello, Stage::Hello, &mut buffers.output);
        }
        let invalid = |input: &[u8]| malformed("bytes that are no reply in MongoDB's protocol", input);
        while let Some(&length) = buffers.input.first_chunk() {
            let length = u32::from_le_bytes(length) as usize;
            if !(BODY_OFFSET..=self.max_reply_bytes).contains(&length) {
                return Err(invalid(&buffers.input));
            } else if length > buffers.input.len() {
                break;
            }
            let message = buffers.input.split_to(length);
            self.on_reply(body_of(&message, self.message_id).ok_or_else(|| invalid(&message))?, buffers)?;
        }
        Ok(())
    }

    fn is_ready(&self) -> bool {
        matches!(self.stage, Stage::Idle | Stage::Write(_) | Stage::Read(_) | Stage::Drop(_) | Stage::Status(_))
    }
}

impl Failure {
    fn of(document: &RawDocument) -> Self {
        let code = number(document, "code").unwrap_or(0);
        let message = document.get_str("errmsg").unwrap_or_default();
        Self { code, text: format!("it answered {} ({code})", quote(message.as_bytes())) }
    }
}

pub(super) fn accepts(point: &Point) -> Result<(), SettingError> {
    let concern = point.settings.text(READ_CONCERN).unwrap_or_default();
    let Some(preference) = ReadPreference::of(point) else {
        return Err(SettingError::new(READ_PREFERENCE, "is unknown; it can be primary, secondary or nearest"));
    };
    if point.settings.text(W) == Ok("0") {
        return Err(SettingError::new(W, "is 0, so no write would be acknowledged; set it to at least 1"));
    }
    if concern == "linearizable" && (preference != ReadPreference::Primary || point.reads.followers) {
        let reason = "is \"linearizable\", which only the primary serves; set it to local or majority";
        return Err(SettingError::new(READ_CONCERN, reason));
    }
    Ok(())
}

/// Returns the document of a message that responds to the one with this id, if all its fields are valid.
fn body_of(mut message: &[u8], id: i32) -> Option<&RawDocument> {
    let [_, _, responds_to, opcode, _] = std::array::from_fn(|_| message.get_i32_le());
    if (responds_to, opcode, message.get_u8()) != (id, OP_MSG, 0) {
        return None;
    }
    // A checksum may follow the document.
    let length = u32::from_le_bytes(*message.first_chunk()?) as usize;
    // An invalid field would hide those after it, such as a `writeConcernError`.
    RawDocument::from_bytes(message.get(..length)?).ok().filter(|body| body.iter_elements().all(|field| field.is_ok()))
}

fn with_payload(mut command: RawDocumentBuf, message: &str) -> RawDocumentBuf {
    command.append(cstr!("payload"), RawBinaryRef { subtype: BinarySubtype::Generic, bytes: message.as_bytes() });
    command
}

/// Returns the first document of an array.
fn first_of<'a>(document: &'a RawDocument, name: &str) -> Option<&'a RawDocument> {
    document.get_array(name).ok()?.get_document(0).ok()
}

fn number(document: &RawDocument, name: &str) -> Option<i64> {
    match document.get(name).ok()?? {
        RawBsonRef::Double(number) => Some(number as i64),
        RawBsonRef::Int32(number) => Some(number.into()),
        RawBsonRef::Int64(number) => Some(number),
        _ => None,
    }
}

pub(super) const SETTINGS: [OwnSetting; 6] = [
    OwnSetting::new(W, SettingForm::Axis, "\"majority\"", "the write concern: majority, or a number of members"),
    OwnSetting::new(
        "journal",
        SettingForm::Axis,
        "true",
        "true if a write must be in the journal: the write concern's j",
    ),
    OwnSetting::new(READ_CONCERN, SettingForm::Axis, "\"linearizable\"", "linearizable, majority or local"),
    OwnSetting::new(
        READ_PREFERENCE,
        SettingForm::Axis,
        "\"primary\"",
        "the members that get the reads: primary, secondary, or nearest for each in turn",
    ),
    OwnSetting::new("database", SettingForm::Axis, "\"quorumbench\"", "the database of the run's collection"),
    OwnSetting::new("auth_source", SettingForm::Axis, "\"admin\"", "the database that defines the user"),
];
const W: &str = "w";
const READ_CONCERN: &str = "read_concern";
const READ_PREFERENCE: &str = "read_preference";
const OP_MSG: i32 = 2013;
/// The header, the flags and the kind of the first section.
const BODY_OFFSET: usize = 21;
const AUTHENTICATION_FAILED: i64 = 18;
const NAMESPACE_NOT_FOUND: i64 = 26;
const UNKNOWN_WRITE_CONCERN: i64 = 79;
const UNSATISFIABLE_WRITE_CONCERN: i64 = 100;
const MECHANISM_UNAVAILABLE: i64 = 334;

#[cfg(test)]
mod tests {
    use super::super::testing::Peer;
    use super::*;
    use crate::adapter::SystemReply::{Done, Failed, Refused, Unknown};

    fn message(responds_to: i32, body: &RawDocument) -> Vec<u8> {
        let head = [((BODY_OFFSET + body.as_bytes().len()) as u32).cast_signed(), 0, responds_to, OP_MSG, 0];
        [head.map(i32::to_le_bytes).as_flattened(), &[0], body.as_bytes()].concat()
    }

    fn reply_to_write(responds_to: i32, body: &RawDocument) -> io::Result<Vec<SystemReply>> {
        let mut peer = Peer::new("mongodb", "");
        peer.answer(&message(1, &rawdoc! { "ok": 1.0 }))?;
        peer.request(&[SystemRequest::Put("/q/1", b"\x01\0\0\0\0\0\0\xffZZZZZZZZZZ")]);
        peer.answer(&message(responds_to, body))
    }

    #[test]
    fn a_write_whose_concern_is_not_met_is_unknown_although_the_command_is_ok() {
        let replies = [
            rawdoc! { "n": 1, "ok": 1.0 },
            rawdoc! { "n": 1, "writeConcernError": { "code": 189, "errmsg": "stepped down" }, "ok": 1.0 },
            rawdoc! { "n": 0, "writeErrors": [{ "code": 11602 }], "ok": 1.0 },
            rawdoc! { "ok": 0.0, "code": 10107 },
            rawdoc! { "ok": 0.0, "code": 13 },
        ]
        .map(|body| reply_to_write(2, &body).expect("a valid reply").remove(0));
        assert!(matches!(replies, [Done, Unknown(_), Unknown(_), Refused(_), Failed(_)]), "{replies:?}");
    }

    #[test]
    fn a_reply_to_another_message_or_without_a_verdict_is_no_acknowledgement() {
        assert!(reply_to_write(1, &rawdoc! { "ok": 1.0 }).is_err());
        assert!(reply_to_write(2, &rawdoc! { "n": 1 }).is_err());
    }
}
