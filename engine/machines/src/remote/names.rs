//! Names of hosts with ranges of numbers, as Slurm and pdsh write them: `n[1-4,07-09],login`.

/// Most hosts, as many as a run can have nodes.
pub(super) const MAX_HOSTS: usize = 64;

/// Splits a list at its commas, and expands its ranges. Brackets around anything but numbers stay, as around an IPv6 address.
pub(super) fn expand(text: &str) -> Result<Vec<String>, String> {
    let mut names = Vec::new();
    // The beginnings of all names that the current item stands for.
    let mut begun = vec![String::new()];
    let mut rest = text;
    while let Some(next) = rest.chars().next() {
        if let Some((range, after)) = split_range(rest) {
            let numbers = numbers(range)?;
            begun = begun.iter().flat_map(|name| numbers.iter().map(move |number| format!("{name}{number}"))).collect();
            rest = after;
        } else {
            match next {
                ',' => names.append(&mut std::mem::replace(&mut begun, vec![String::new()])),
                _ => begun.iter_mut().for_each(|name| name.push(next)),
            }
            rest = &rest[next.len_utf8()..];
        }
        if names.len() + begun.len() > MAX_HOSTS {
            return Err(too_many());
        }
        if begun[0].len() > MAX_NAME_BYTES {
            return Err(format!("the name of a host has at most {MAX_NAME_BYTES} characters"));
        }
    }
    Ok(names.iter().chain(&begun).map(|name| name.trim().to_owned()).collect())
}

/// Returns a name as ssh takes it: an IPv6 address has brackets only in a URI.
pub(super) fn for_ssh(name: &str) -> String {
    if name.starts_with("ssh://") {
        return name.to_owned();
    }
    let (user, host) = name.split_at(name.rfind('@').map_or(0, |at| at + 1));
    let is_range = host.contains('[') && !host.starts_with('[');
    format!("{user}{}", if is_range { host } else { host.trim_matches(['[', ']']) })
}

pub(super) fn too_many() -> String {
    format!("more than {MAX_HOSTS} hosts, and a run has at most {MAX_HOSTS} nodes")
}

/// Returns the inside of the range with which `text` begins, and the text after it.
fn split_range(text: &str) -> Option<(&str, &str)> {
    let text = text.strip_prefix('[')?;
    let (inside, after) = text.split_at(text.find(|c: char| !c.is_ascii_digit() && !",-".contains(c))?);
    Some((inside, after.strip_prefix(']')?))
}

/// Returns the numbers of a range such as `1-4,07-09`. Each has at least as many digits as the first of its part.
fn numbers(range: &str) -> Result<Vec<String>, String> {
    let mut numbers = Vec::new();
    for part in range.split(',') {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        let (low, high) = match (first.parse::<u64>(), last.parse::<u64>()) {
            (Ok(low), Ok(high)) if low <= high && first.len() <= MAX_NAME_BYTES => (low, high),
            _ => return Err(format!("{part:?} is not a number, or a range from a low one to a high one such as 1-4")),
        };
        if high - low >= (MAX_HOSTS - numbers.len()) as u64 {
            return Err(too_many());
        }
        numbers.extend((low..=high).map(|number| format!("{number:0width$}", width = first.len())));
    }
    Ok(numbers)
}

/// Longest name: a user, and a domain name of 253 characters, with room to spare.
const MAX_NAME_BYTES: usize = 1024;

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Prng;

    use super::*;

    #[test]
    fn ranges_stand_for_their_numbers() {
        for (text, names) in [
            ("n[1-3],login", "n1 n2 n3 login"),
            ("n[08-10,3], me@10.0.0.[1-2]", "n08 n09 n10 n3 me@10.0.0.1 me@10.0.0.2"),
            ("r[1-2]n[9-10].lan", "r1n9.lan r1n10.lan r2n9.lan r2n10.lan"),
            ("[fd77::1],[fd77::[2-3]]", "[fd77::1] [fd77::2] [fd77::3]"),
        ] {
            assert_eq!(expand(text).expect(text).join(" "), names);
        }
    }

    #[test]
    fn a_range_that_is_wrong_or_too_long_is_refused() {
        assert_eq!(expand("n[1-64]").map(|names| names.len()), Ok(MAX_HOSTS));
        for text in ["n[1-65]", "n[1-64],m", "n[1-64,1]", "n[0-18446744073709551615]", "r[1-9]n[1-9]"] {
            assert_eq!(expand(text), Err(too_many()), "{text}");
        }
        for text in ["n[]", "n[4-1]", "n[1-]", "n[1,,2]", "n[1-2-3]", "n[99999999999999999999]"] {
            assert!(expand(text).expect_err(text).contains("such as 1-4"), "{text}");
        }
        assert!(expand(&"[1]".repeat(100_000)).expect_err("too long").contains("at most 1024 characters"));
    }

    #[test]
    fn ssh_gets_an_address_without_brackets() {
        for (name, plain) in [("[fd77::1]", "fd77::1"), ("root@[fd77::1]", "root@fd77::1"), ("n[a-d]", "n[a-d]")] {
            assert_eq!(for_ssh(name), plain);
        }
        assert_eq!(for_ssh("ssh://root@[fd77::1]:2222"), "ssh://root@[fd77::1]:2222");
    }

    #[test]
    fn a_random_list_expands_to_the_names_that_it_was_made_of() {
        let mut random = Prng::new(1);
        for _ in 0..1000 {
            let (mut items, mut names) = (Vec::new(), Vec::new());
            for item in 0..=random.below(4) {
                let low = random.below(120);
                let high = low + random.below(30);
                let width = random.below(5) as usize;
                items.push(format!("r{item}n[{low:0width$}-{high}].lan"));
                names.extend((low..=high).map(|number| format!("r{item}n{number:0width$}.lan")));
            }
            let expected = if names.len() <= MAX_HOSTS { Ok(names) } else { Err(too_many()) };
            assert_eq!(expand(&items.join(",")), expected, "{items:?}");
        }
    }

    #[test]
    fn random_text_is_refused_or_has_a_limited_number_of_names() {
        let signs: Vec<char> = "[[]],--0199n:@ é".chars().collect();
        let mut random = Prng::new(2);
        let mut expanded = 0;
        for _ in 0..20_000 {
            let text: String =
                (0..random.below(16)).map(|_| signs[random.below(signs.len() as u64) as usize]).collect();
            let Ok(names) = expand(&text) else { continue };
            assert!((1..=MAX_HOSTS).contains(&names.len()), "{text}");
            assert!(names.iter().all(|name| !for_ssh(name).contains(',')), "{text}");
            expanded += usize::from(names.len() > text.split(',').count());
        }
        assert!(expanded > 0, "some have ranges");
    }
}
