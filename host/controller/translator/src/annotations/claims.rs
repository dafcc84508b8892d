//! Parses required claims: `CLAIM`, `CLAIM=VALUE` and `CLAIM in (VALUE, VALUE)`.

use route_model::{regex, text::is_line};

use super::list_source::ListSource;
use crate::options::{ClaimValues, RequiredClaim};

const MAX_ITEMS: usize = 32;

/// Parses the items. A text separates them by commas or lines, or is a JSON list.
pub(super) fn parse(list: ListSource<'_>) -> Option<Vec<RequiredClaim>> {
    let items = list.strings(|text| serde_json::from_str(text).unwrap_or_else(|_| split(text)))?;
    let required: Option<Vec<_>> = items.iter().map(|item| requirement(item.trim())).collect();
    Some(
        required
            .filter(|all| (1..=MAX_ITEMS).contains(&all.len()))?
            .into_iter()
            .flat_map(split_scopes)
            .collect(),
    )
}

/// OAuth writes several scopes with spaces between them, and no scope has one.
fn split_scopes(required: RequiredClaim) -> Vec<RequiredClaim> {
    match &required {
        (name, Some(ClaimValues::One(scopes))) if ["scope", "scp"].contains(&name.as_str()) => scopes
            .split_whitespace()
            .map(|scope| (name.clone(), Some(ClaimValues::One(scope.to_owned()))))
            .collect(),
        _ => vec![required],
    }
}

pub(super) fn is_claim(name: &str) -> bool {
    (1..=256).contains(&name.len()) && name.chars().all(|c| c.is_ascii_graphic())
}

/// Splits at the commas that are not part of a list of values, of a quoted value or of an LDAP name.
fn split(text: &str) -> Vec<String> {
    let item = regex!(concat!(
        r#"[^\s,=]+ +in *\((?:"[^"]*"|[^")])*\)[^,\n]*"#,
        r#"|[^\s,=]+ *= *"[^"]*"[^,\n]*"#,
        r"|[^\s,=]+ *= *(?i:cn|ou|uid)=(?:\\,|[^,\n])+(?:, ?(?i:cn|ou|dc|o|l|st|c)=(?:\\,|[^,\n])+)*",
        r"|[^\s,][^,\n]*",
    ));
    item.find_iter(text).map(|found| found.as_str().to_owned()).collect()
}

fn requirement(item: &str) -> Option<RequiredClaim> {
    let (name, values) = if let Some(found) = regex!(r"(?s)^([^\s=]+) +in *\((.*)\)$").captures(item) {
        let listed = regex!(r#""[^"]*"[^,]*|[^\s,][^,]*"#).find_iter(found.get(2)?.as_str());
        let values = listed.map(|item| value(item.as_str())).collect::<Option<Vec<_>>>()?;
        (
            found.get(1)?.as_str(),
            Some(
                (1..=MAX_ITEMS)
                    .contains(&values.len())
                    .then_some(ClaimValues::OneOf(values))?,
            ),
        )
    } else if let Some((name, text)) = item.split_once('=') {
        (name.trim(), Some(ClaimValues::One(value(text)?)))
    } else {
        (item, None)
    };
    is_claim(name).then(|| (name.to_owned(), values))
}

/// An empty value is more likely a failed substitution than a requirement.
fn value(text: &str) -> Option<String> {
    let text = text.trim();
    let text = text
        .strip_prefix('"')
        .map_or(Some(text), |rest| rest.strip_suffix('"'))?;
    (!text.trim().is_empty() && is_line(text, 256)).then(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{ListSource, parse};

    #[test]
    fn commas_separate_items_except_in_values() {
        for (text, expected) in [
            ("a, b=1,\nc = x y", json!([["a", null], ["b", "1"], ["c", "x y"]])),
            ("scope=a b", json!([["scope", "a"], ["scope", "b"]])),
            (
                "sub=auth0|7, url=a?b=c, ou=x",
                json!([["sub", "auth0|7"], ["url", "a?b=c"], ["ou", "x"]]),
            ),
            (
                "g=CN=Staff,OU=A, DC=b, role=x",
                json!([["g", "CN=Staff,OU=A, DC=b"], ["role", "x"]]),
            ),
            (r"g=cn=Doe\, J,dc=b", json!([["g", r"cn=Doe\, J,dc=b"]])),
            (r#"g="Sales, EMEA", a"#, json!([["g", "Sales, EMEA"], ["a", null]])),
            (
                r#"a, g in (x, "CN=y,DC=(z)", v w), b"#,
                json!([["a", null], ["g", ["x", "CN=y,DC=(z)", "v w"]], ["b", null]]),
            ),
            (
                r#"["g=Sales, EMEA", "h in (x)"]"#,
                json!([["g", "Sales, EMEA"], ["h", ["x"]]]),
            ),
        ] {
            assert_eq!(json!(parse(ListSource::Text(text))), expected, "{text}");
        }
        for text in [
            "",
            "a=",
            r#"a="""#,
            r#"a="x"#,
            "g in ()",
            "g in (x",
            "g in (x) y",
            "a b",
            "[]",
            "=x",
            r#"scope=" ""#,
        ] {
            assert_eq!(json!(parse(ListSource::Text(text))), json!(null), "{text}");
        }
    }
}
