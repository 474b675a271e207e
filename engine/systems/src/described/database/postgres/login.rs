//! The start of a connection to `PostgreSQL`, up to the end of its authentication.

use std::io;

use bytes::BytesMut;
use fallible_iterator::FallibleIterator as _;
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::message::backend::Message;
use postgres_protocol::message::frontend;

use super::super::client::{Client, denied};
use super::super::scram::{Mechanism, Scram};
use super::error::ServerError;
use crate::adapter::secret::PASSWORD;

pub(super) struct Login {
    system: String,
    user: String,
    password: Option<String>,
    database: String,
    may_send_password: bool,
    is_attached: bool,
    /// The exchange of SCRAM that the server has begun, and has not finished yet.
    scram: Option<Scram>,
}

impl Login {
    pub(super) fn new(client: &Client<'_>) -> Self {
        Self {
            system: client.system.into(),
            user: client.user.clone().unwrap_or_else(|| "postgres".into()),
            password: client.password.clone(),
            database: client.setting("database"),
            may_send_password: client.may_send_password(),
            is_attached: client.settings.is_attached(),
            scram: None,
        }
    }

    pub(super) fn start(&self, application: &str, output: &mut BytesMut) -> io::Result<()> {
        let parameters = [("user", &*self.user), ("database", &self.database), ("application_name", application)];
        frontend::startup_message(parameters, output)
    }

    /// Handles a message that comes before the server is first ready for a query.
    pub(super) fn on_message(&mut self, message: Message, output: &mut BytesMut) -> io::Result<()> {
        let system = &self.system;
        match (message, &mut self.scram) {
            (Message::ErrorResponse(body), _) => Err(self.refusal(&ServerError::of(body.fields())?)),
            (Message::AuthenticationSaslContinue(body), Some(scram)) => {
                frontend::sasl_response(scram.respond(body.data())?.as_bytes(), output)
            }
            (Message::AuthenticationSaslFinal(body), Some(scram)) => {
                scram.verify(body.data())?;
                self.scram = None;
                Ok(())
            }
            (_, Some(_)) => Err(denied("it ended the login without proving that it knows the password".into())),
            (Message::AuthenticationOk | Message::ReadyForQuery(_), None) => Ok(()),
            (Message::AuthenticationSasl(body), None)
                if body.mechanisms().any(|name| Ok(name == Mechanism::Sha256.name()))? =>
            {
                // The server takes the user from the first message of the connection.
                let scram = self.scram.insert(Scram::new(Mechanism::Sha256, "", self.password()?)?);
                frontend::sasl_initial_response(Mechanism::Sha256.name(), scram.first_message().as_bytes(), output)
            }
            (Message::AuthenticationMd5Password(body), None) => {
                let hash = md5_hash(self.user.as_bytes(), self.password()?.as_bytes(), body.salt());
                frontend::password_message(hash.as_bytes(), output)
            }
            (Message::AuthenticationCleartextPassword, None) if self.may_send_password => {
                frontend::password_message(self.password()?.as_bytes(), output)
            }
            (Message::AuthenticationCleartextPassword, None) => Err(denied(format!(
                "it asks for the password in plain text; use TLS or SCRAM, or set `{system}.plaintext_password`"
            ))),
            _ => Err(denied("it asks for a login other than SCRAM-SHA-256, MD5, a password or a certificate".into())),
        }
    }

    fn password(&self) -> io::Result<&str> {
        self.password
            .as_deref()
            .ok_or_else(|| denied(format!("it asks for a password; put it into the variable {PASSWORD}")))
    }

    fn refusal(&self, error: &ServerError) -> io::Error {
        let system = &self.system;
        // PgBouncer has one code for all its errors.
        let is_of_pooler = |text| error.code == "08P01" && error.message.contains(text);
        let remedy = match &*error.code {
            // A standby that has just started may not have the role yet.
            _ if !self.is_attached => return io::Error::other(error.to_string()),
            code if code == "28P01" || is_of_pooler("authentication failed") => {
                format!("`{system}.user` and {PASSWORD}")
            }
            code if code == "28000" || is_of_pooler("SSL required") => {
                format!("`{system}.user`, `{system}.ca` and `{system}.cert`")
            }
            code if matches!(code, "3D000" | "42501") || is_of_pooler("no such database") => {
                format!("`{system}.database`")
            }
            _ => return io::Error::other(error.to_string()),
        };
        denied(format!("{error}; check {remedy}"))
    }
}
