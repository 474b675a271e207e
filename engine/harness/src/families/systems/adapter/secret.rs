//! The user and the password of a running cluster, and the removal of that password from whatever a server or a driver says.

use std::env;
use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD as BASE64;
use quorumbench_protocols::Settings;

use crate::registry::NO_USER;

pub(crate) const PASSWORD: &str = "QUORUMBENCH_PASSWORD";

/// Returns the user that the settings of a point name.
pub(crate) fn user(settings: &Settings) -> Option<&str> {
    settings.text("user").ok().filter(|user| ![NO_USER, "auto"].contains(user))
}

/// Returns the password in the variable, without the line ending that it has if it comes from a file.
pub(crate) fn password() -> Option<String> {
    let text = env::var(PASSWORD).ok()?;
    let password = text.trim_end_matches(['\r', '\n']);
    (!password.is_empty()).then(|| password.into())
}

/// Returns the first `max_bytes` of a text in which the password is replaced.
pub(crate) fn redacted(text: &[u8], max_bytes: usize) -> Vec<u8> {
    static FORMS: LazyLock<Vec<Vec<u8>>> = LazyLock::new(|| password().as_deref().map(forms_of).unwrap_or_default());
    redact(&FORMS, text, max_bytes)
}

pub(crate) fn redacted_text(text: &str) -> String {
    String::from_utf8_lossy(&redacted(text.as_bytes(), usize::MAX)).into()
}

/// Replaces each of the forms, and each long beginning of one, since a server may truncate what it echoes.
fn redact(forms: &[Vec<u8>], mut text: &[u8], max_bytes: usize) -> Vec<u8> {
    if forms.is_empty() {
        return text[..text.len().min(max_bytes)].to_vec();
    }
    let mut output = Vec::new();
    while !text.is_empty() && output.len() < max_bytes {
        let matched = |form: &Vec<u8>| {
            let length = form.iter().zip(text).take_while(|(a, b)| a.eq_ignore_ascii_case(b)).count();
            (length >= form.len().min(MIN_PREFIX_BYTES)).then_some(length)
        };
        let length = forms.iter().filter_map(matched).max();
        output.extend_from_slice(if length.is_some() { b"[secret]" } else { &text[..1] });
        text = &text[length.unwrap_or(1)..];
    }
    output.truncate(max_bytes);
    output
}

/// Lists a password as it is, and as it appears in JSON, HTML, a URL and Base64.
fn forms_of(password: &str) -> Vec<Vec<u8>> {
    let json = serde_json::Value::from(password).to_string();
    let json = &json[1..json.len() - 1];
    let url: String = password.bytes().map(percent_encoded).collect();
    let html = password.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    let mut forms = vec![
        password.to_owned(),
        json.to_owned(),
        json.replace('/', "\\/"),
        json.replace('&', "\\u0026").replace('<', "\\u003c").replace('>', "\\u003e"),
        html.replace('"', "&quot;"),
        html.replace('"', "&#34;"),
        url.replace("%20", "+"),
        url,
    ];
    // Basic authentication encodes `USER:PASSWORD`, so the password may begin at any place within a group of three bytes.
    for shift in 0..3 {
        let encoded = BASE64.encode(" ".repeat(shift) + password);
        let own_digits = (shift * 4).div_ceil(3)..(shift + password.len()) * 4 / 3;
        if own_digits.len() >= MIN_BASE64_DIGITS {
            forms.push(encoded[own_digits].to_owned());
        }
    }
    forms.sort_unstable();
    forms.dedup();
    forms.into_iter().map(String::into_bytes).collect()
}

fn percent_encoded(byte: u8) -> String {
    if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
        char::from(byte).into()
    } else {
        format!("%{byte:02X}")
    }
}

/// A shorter beginning of the password may be an ordinary word.
const MIN_PREFIX_BYTES: usize = 10;
const MIN_BASE64_DIGITS: usize = 4;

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
