//! The conditions that the settings of a description must meet, such as `{wait} + 2 * {retry} <= {ttl}`.

use quorumbench_config::spec::parsing::template::Template;

/// Returns whether a condition holds for these values of its placeholders; `None` unless it then compares two sums of products.
pub(super) fn holds(condition: &Template, value_of: &dyn Fn(&str) -> Option<String>) -> Option<bool> {
    let product = |text: &str| text.split('*').map(|number| number.trim().parse::<f64>().ok()).product::<Option<f64>>();
    let sum = |text: &str| text.split('+').map(product).sum::<Option<f64>>();
    let text = condition.fill(value_of).to_text();
    let (less, more) = text.split_once("<=").or_else(|| text.split_once(">=").map(|(more, less)| (less, more)))?;
    Some(sum(less)? <= sum(more)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn products_bind_tighter_than_sums() {
        let with_ten = |text| holds(&Template::parse(text), &|_| Some("10".into()));
        let found =
            ["{a} + 2 * {b} <= 30", "{a} + 2 * {b} <= 29", "{a} >= 11", "{a} < 11", "{a} - 1 <= 11"].map(with_ten);
        assert_eq!(found, [Some(true), Some(false), Some(false), None, None]);
    }
}
