//! The logins of a run, and their removal from whatever a server or a driver says.

use std::sync::LazyLock;
use std::{env, io};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD as BASE64;
use parking_lot::RwLock;
use quorumbench_protocols::Settings;
use ring::rand::{SecureRandom as _, SystemRandom};

use crate::adapter::keys::NO_USER;

pub(crate) const PASSWORD: &str = "QUORUMBENCH_PASSWORD";
pub(crate) const SENTINEL_PASSWORD: &str = "QUORUMBENCH_SENTINEL_PASSWORD";
/// The variable with the connection string of a database.
pub(crate) const URL: &str = "QUORUMBENCH_URL";

/// Returns the user that the settings of a point name.
pub(crate) fn user(settings: &Settings) -> Option<&str> {
    settings.text("user").ok().filter(|user| ![NO_USER, "auto"].contains(user))
}

pub(crate) fn password() -> Option<String> {
    password_in(PASSWORD)
}

/// Returns the password in a variable, without the line ending that it has if it comes from a file.
pub(crate) fn password_in(variable: &str) -> Option<String> {
    let text = env::var(variable).ok()?;
    let password = text.trim_end_matches(['\r', '\n']);
    (!password.is_empty()).then(|| password.into())
}

/// Returns a number that no other program can guess.
pub(crate) fn random_number() -> io::Result<u128> {
    let mut bytes = [0; 16];
    SystemRandom::new().fill(&mut bytes).map_err(|_| io::Error::other("the kernel has no random numbers"))?;
    Ok(u128::from_le_bytes(bytes))
}

/// Treats a text like the password in all later quotes.
pub(crate) fn add_login(login: &str) {
    if login.len() >= MIN_LOGIN_BYTES {
        FORMS.write().extend(forms_of(login));
    }
}

/// Returns the first `max_bytes` of a text in which each login is replaced.
pub(crate) fn redacted(text: &[u8], max_bytes: usize) -> Vec<u8> {
    redact(&FORMS.read(), text, max_bytes)
}

pub(crate) fn redacted_text(text: &str) -> String {
    String::from_utf8_lossy(&redacted(text.as_bytes(), usize::MAX)).into()
}

static FORMS: LazyLock<RwLock<Vec<Form>>> = LazyLock::new(|| {
    RwLock::new(
        [PASSWORD, SENTINEL_PASSWORD].into_iter().filter_map(password_in).flat_map(|it| forms_of(&it)).collect(),
    )
});

/// A text that reveals the password: the spellings of each of its characters, the longest first.
type Form = Vec<Vec<String>>;

/// Replaces each of the forms, and each long beginning of one, since a server may truncate what it echoes.
fn redact(forms: &[Form], mut text: &[u8], max_bytes: usize) -> Vec<u8> {
    if forms.is_empty() {
        return text[..text.len().min(max_bytes)].to_vec();
    }
    let mut output = Vec::new();
    while !text.is_empty() && output.len() < max_bytes {
        let length = forms.iter().filter_map(|form| matched_bytes(form, text)).max();
        output.extend_from_slice(if length.is_some() { b"[secret]" } else { &text[..1] });
        text = &text[length.unwrap_or(1)..];
    }
    output.truncate(max_bytes);
    output
}

/// Returns the length of a form at the start of a text; `None` if too little of it is there.
fn matched_bytes(form: &Form, text: &[u8]) -> Option<usize> {
    let (mut characters, mut bytes) = (0, 0);
    for spellings in form {
        let is_next = |spelling: &&String| {
            text.get(bytes..bytes + spelling.len()).is_some_and(|next| next.eq_ignore_ascii_case(spelling.as_bytes()))
        };
        let Some(spelling) = spellings.iter().find(is_next) else { break };
        characters += 1;
        bytes += spelling.len();
    }
    (characters >= form.len().min(MIN_PREFIX_CHARS)).then_some(bytes)
}

/// Lists a password and its Base64. Servers differ in the characters that they escape, so each one may be escaped or not.
fn forms_of(password: &str) -> Vec<Form> {
    // The password itself may have a text such as `%25`, which would pass for one escaped character.
    let mut forms = vec![password.chars().map(|c| vec![c.into()]).collect(), password.chars().map(spellings).collect()];
    // Basic authentication encodes `USER:PASSWORD`, so the password may begin at any place within a group of three bytes.
    for shift in 0..3 {
        let encoded = BASE64.encode(" ".repeat(shift) + password);
        let own_digits = (shift * 4).div_ceil(3)..(shift + password.len()) * 4 / 3;
        if own_digits.len() >= MIN_BASE64_DIGITS {
            forms.push(encoded[own_digits].chars().map(spellings).collect());
        }
    }
    forms
}

/// Lists a character as it may appear in JSON, HTML, a URL, or a string of a programming language.
fn spellings(character: char) -> Vec<String> {
    let plain = character.to_string();
    if character.is_ascii_alphanumeric() {
        return vec![plain];
    }
    let each_byte = |prefix: &str| plain.bytes().map(|byte| format!("{prefix}{byte:02x}")).collect::<Vec<_>>().concat();
    let in_json =
        character.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")).collect::<Vec<_>>().concat();
    let code = u32::from(character);
    let mut all = vec![in_json, format!("&#x{code:x};"), format!("&#{code};"), each_byte("\\x"), each_byte("%")];
    let named = [('&', "&amp;"), ('<', "&lt;"), ('>', "&gt;"), ('"', "&quot;"), ('\'', "&apos;"), (' ', "+")];
    all.extend(named.into_iter().filter(|&(other, _)| other == character).map(|(_, name)| name.into()));
    all.extend([format!("\\{character}"), plain]);
    all
}

/// A shorter beginning of the password may be an ordinary word.
const MIN_PREFIX_CHARS: usize = 10;
const MIN_BASE64_DIGITS: usize = 4;
/// A shorter text would be found in most responses.
const MIN_LOGIN_BYTES: usize = 4;

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Prng;

    use super::*;

    fn shown(password: &str, text: &str) -> String {
        String::from_utf8(redact(&forms_of(password), text.as_bytes(), usize::MAX)).expect("text")
    }

    #[test]
    fn an_echo_is_removed_in_each_encoding_and_when_truncated() {
        for echo in ["a\"b/c& d1234", "a\\\"b\\/c& d1234", "a%22b%2fc%26+d1234", "a&quot;b/c&amp; d1234", "a\"b/c& d12"]
        {
            assert_eq!(shown("a\"b/c& d1234", &format!("bad token {echo}!")), "bad token [secret]!");
        }
        for echo in ["x%2Fy/z%2B%2525\\u00e9", "x/y/z+%25\u{e9}"] {
            assert_eq!(shown("x/y/z+%25\u{e9}", echo), "[secret]");
        }
        assert_eq!(shown("password-of-mine", "a wrong password"), "a wrong password");
    }

    #[test]
    fn basic_credentials_are_removed_whatever_the_length_of_the_user() {
        let mut prng = Prng::new(1);
        for _ in 0..500 {
            let password: String = (0..4 + prng.below(30)).map(|_| char::from(33 + prng.below(94) as u8)).collect();
            let user = "u".repeat(prng.below(6) as usize);
            let shown = shown(&password, &BASE64.encode(format!("{user}:{password}")));
            let (before, after) = shown.split_once("[secret]").expect(&shown);
            assert!(before.len() <= (user.len() + 3) * 4 / 3 && after.len() <= 1, "{shown}");
        }
    }
}
