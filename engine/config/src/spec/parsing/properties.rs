//! Java's properties files, as `java.util.Properties.load` describes them.

/// A property, with the number of the line that it begins on.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::spec) struct Property {
    pub(in crate::spec) line: usize,
    /// In lower case.
    pub(in crate::spec) name: String,
    pub(in crate::spec) value: String,
}

/// Returns the properties of a text, in order. Quotes around a value and a comment after it are dropped. A comment may
/// also begin with `;`, as in INI files.
pub(in crate::spec) fn parse(text: &str) -> Vec<Property> {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let mut lines = (1..).zip(text.lines().map(str::trim));
    let mut all = Vec::new();
    while let Some((line, first)) = lines.next() {
        if first.is_empty() || first.starts_with(['#', '!', ';']) {
            continue;
        }
        let mut whole = first.to_owned();
        let mut last = first;
        while (last.len() - last.trim_end_matches('\\').len()) % 2 == 1 {
            whole.pop();
            last = lines.next().map_or("", |(_, next)| next);
            whole.push_str(last);
        }
        let (name, rest) =
            whole.split_at(whole.find(|c: char| "=:".contains(c) || c.is_whitespace()).unwrap_or(whole.len()));
        let value = rest.trim_start().strip_prefix(['=', ':']).unwrap_or(rest);
        let value = value.split(['#', ';']).next().unwrap_or_default().trim().trim_matches(['"', '\'']);
        all.push(Property { line, name: name.to_lowercase(), value: value.into() });
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn separators_comments_and_continued_lines_are_java_s() {
        let text = "# one \\\r\n ! two\rA=1\nb : 2 \n\tc 3 # three\nd=4\\\n   5\ne='6'\nf\ng=\\";
        let all: Vec<_> = parse(text).iter().map(|it| format!("{}:{}={}", it.line, it.name, it.value)).collect();
        assert_eq!(all, ["3:a=1", "4:b=2", "5:c=3", "6:d=45", "8:e=6", "9:f=", "10:g="]);
    }
}
