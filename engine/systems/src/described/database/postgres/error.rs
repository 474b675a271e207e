//! The errors and notices of `PostgreSQL`, and their meaning for a command. The codes are those of appendix A of its manual.

use std::{fmt, io};

use fallible_iterator::FallibleIterator as _;
use postgres_protocol::message::backend::ErrorFields;

use crate::adapter::SystemReply;
use crate::described::quoting::quote;

#[derive(Debug, Default)]
pub(super) struct ServerError {
    pub(super) code: String,
    pub(super) message: String,
    /// True if the server closes the connection after it.
    pub(super) is_fatal: bool,
    /// The function of the server that has raised it. Unlike the message, its name is not translated.
    routine: String,
}

impl ServerError {
    pub(super) fn of(mut fields: ErrorFields<'_>) -> io::Result<Self> {
        let mut error = Self::default();
        while let Some(field) = fields.next()? {
            let text = String::from_utf8_lossy(field.value_bytes()).into_owned();
            match field.type_() {
                b'C' => error.code = text,
                b'M' => error.message = text,
                b'R' => error.routine = text,
                b'S' | b'V' => error.is_fatal |= text == "FATAL" || text == "PANIC",
                _ => {}
            }
        }
        Ok(error)
    }

    /// Returns whether it is the warning that a commit has stopped waiting for its standbys, which may lack it.
    pub(super) fn ends_wait_for_standbys(&self) -> bool {
        self.routine == "SyncRepWaitForLSN"
    }

    pub(super) fn is_of_missing_table(&self) -> bool {
        self.code == "42P01"
    }

    pub(super) fn is_of_standby(&self) -> bool {
        self.code == "25006"
    }

    /// Returns whether the same query may succeed later.
    pub(super) fn may_pass(&self) -> bool {
        self.is_fatal || matches!(self.class(), "08" | "40" | "53" | "57")
    }

    pub(super) fn to_reply(&self) -> SystemReply {
        let text = self.to_string();
        match (self.class(), &*self.code) {
            _ if self.is_fatal => SystemReply::Unknown(text),
            // The outcome of the statement is unknown.
            (_, "40003") => SystemReply::Unknown(text),
            // The transaction was rolled back, or has never begun.
            ("25" | "26" | "40", _) | (_, "42P01" | "42P05" | "55P03" | "57014" | "57P03") => {
                SystemReply::Refused(text)
            }
            ("0A" | "3F" | "42", _) => SystemReply::Failed(text),
            _ => SystemReply::Unknown(text),
        }
    }

    fn class(&self) -> &str {
        self.code.get(..2).unwrap_or_default()
    }
}

impl fmt::Display for ServerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "it answered {}", quote(format!("{} ({})", self.message, self.code).as_bytes()))
    }
}
