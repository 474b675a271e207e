//! Flags in a list of words, such as the arguments of a system's members.

use quorumbench_protocols::SettingError;

/// A flag with its value, as it is written.
#[derive(Debug)]
pub struct Flag<'a> {
    /// The part that all values of the flag share.
    pub name: &'a str,
    pub text: String,
}

/// Refuses a flag that the key `args` has twice, because a member would take only the last. Suggests the form of a sweep.
pub fn refuse_repeated(flags: &[Flag<'_>]) -> Result<(), SettingError> {
    for (index, flag) in flags.iter().enumerate().filter(|(_, flag)| !flag.name.is_empty()) {
        let alike = flags[index..].iter().filter(|other| other.name == flag.name);
        let mut values: Vec<&str> = alike.flat_map(Flag::values).collect();
        if values.len() < 2 {
            continue;
        }
        values.dedup();
        let others = flags.iter().filter(|other| other.name != flag.name);
        let others: String = others.flat_map(|other| ["\"", other.text.as_str(), "\", "]).collect();
        let list = |value: &&str| format!("[{others}\"{value}\"]");
        let remedy = match &values[..] {
            [_] => "leave one out".to_owned(),
            _ => format!("to compare its values, write [{}]", values.iter().map(list).collect::<Vec<_>>().join(", ")),
        };
        return Err(SettingError::new("args", format!("has {} more than once in one list; {remedy}", flag.name)));
    }
    Ok(())
}

impl Flag<'_> {
    /// Returns the flag once for each value: `--a=1,--a=2` has two, and `--a=1,2` has one.
    fn values(&self) -> Vec<&str> {
        let head = self.text.split_inclusive('=').next().unwrap_or_default();
        let parts: Vec<&str> = self.text.split(',').collect();
        if parts.iter().all(|part| part.starts_with(head)) { parts } else { vec![self.text.as_str()] }
    }
}
