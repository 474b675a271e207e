//! Keys that a protocol declares for itself, in a table with its name.

use std::time::Duration;

use quorumbench_protocols::Setting;
use toml::de::DeValue;

use crate::spec::keys::conditions::WITH_COMMANDS;
use crate::spec::keys::key::{DAY, Key, axis, count, duration, size};
use crate::spec::keys::value::{EXACT, Kind, MAX_WORD, Value};
use crate::spec::parsing::scalar::{is_verbatim_word, scalar};
use crate::spec::settings::own::{OwnSetting, SettingForm};

/// Returns the key of a protocol's setting. If its name is not free, its coordinate begins with the protocol's name.
pub(in crate::spec) fn own_key(protocol: &'static str, setting: &OwnSetting, is_free: bool) -> Key {
    let OwnSetting { name, default, doc, form } = *setting;
    let kind = match form {
        SettingForm::Axis | SettingForm::Single | SettingForm::Pool => {
            kind_of(default).expect("a default is checked when it is registered")
        }
        SettingForm::Paths | SettingForm::Path | SettingForm::Words | SettingForm::WordLists => Kind::Folder,
    };
    let kind = match kind {
        Kind::Label { .. } if unquoted(default).is_some() => Kind::Word,
        Kind::Duration { max, .. } if unquoted(default).is_some() => Kind::WordOrDuration { max },
        // Members get a size as a number of bytes.
        _ => kind,
    };
    let default = unquoted(default).unwrap_or(default);
    let key = Key {
        section: protocol,
        coordinate: if is_free { name } else { format!("{protocol}_{name}").leak() },
        doc,
        axis: matches!(form, SettingForm::Axis | SettingForm::Pool | SettingForm::Paths | SettingForm::WordLists),
        is_own: true,
        takes_words: matches!(form, SettingForm::Words | SettingForm::WordLists),
        ..axis(name, kind, default).only(WITH_COMMANDS)
    };
    if matches!(form, SettingForm::Pool) { key.auto_by_default().instrument() } else { key }
}

/// Returns the type that a default stands for; `None` if it has none that a key can take. A default in quotes is a text,
/// unless it is a duration or a size.
pub fn kind_of(default: &str) -> Option<Kind> {
    if let Some(text) = unquoted(default) {
        let amount = kind_of(text).filter(|kind| matches!(kind, Kind::Duration { .. } | Kind::Size { .. }));
        return amount.or(is_verbatim_word(text).then_some(Kind::Label { max: MAX_WORD }));
    }
    let written = scalar(default);
    let kinds: &[Kind] = match written {
        DeValue::Boolean(_) => &[Kind::Switch],
        DeValue::Integer(_) => &[count(0, i64::MAX as u64)],
        DeValue::Float(_) => &[Kind::Number { min: -EXACT, max: EXACT }],
        _ if default.starts_with(|c: char| c.is_ascii_digit()) => &[duration(Duration::ZERO, DAY), size(0, 1 << 50)],
        _ => &[Kind::Label { max: 64 }],
    };
    kinds.iter().copied().find(|&kind| Value::read(&written, &axis("", kind, "")).is_ok())
}

/// Parses a value of the type that a default stands for.
///
/// # Errors
/// The values that it may have, in words that complete "must be".
pub fn parse_setting(default: &'static str, text: &str) -> Result<Setting, String> {
    let key = own_key("", &OwnSetting::new("", SettingForm::Single, default, ""), true);
    let written = if key.kind.is_verbatim() { DeValue::String(text.into()) } else { scalar(text) };
    Value::read(&written, &key).map(|value| value.to_setting()).map_err(|_| key.expects())
}

fn unquoted(default: &str) -> Option<&str> {
    default.strip_prefix('"')?.strip_suffix('"')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_form_of_a_default_decides_the_type() {
        for (default, expected) in [
            ("true", Setting::Switch(true)),
            ("0", Setting::Count(0)),
            ("0.0", Setting::Number(0.0)),
            ("10ms", Setting::Duration(Duration::from_millis(10))),
            ("2KiB", Setting::Count(2048)),
            ("eager", Setting::Text("eager".into())),
        ] {
            let key = own_key("mine", &OwnSetting::new("x", SettingForm::Axis, default, ""), true);
            assert_eq!(key.default_value().map(|value| value.to_setting()), Some(expected));
        }
        assert_eq!(["", "-1", "4 apples", "two words", "[1]"].map(kind_of), [None; 5]);
    }
}
