//! The paths with which findings name a field, such as `spec.rules[0].host` or `metadata.annotations['haptic.rs/hsts']`.

/// Splits a path into its names and list indexes. Returns `None` if the text is not a path.
pub fn field_segments(path: &str) -> Option<Vec<&str>> {
    let (first, mut rest) = split_name(path)?;
    let mut segments = vec![first];

    while !rest.is_empty() {
        let (segment, after) = split_segment(rest)?;
        segments.push(segment);
        rest = after;
    }
    Some(segments)
}

fn split_segment(text: &str) -> Option<(&str, &str)> {
    if let Some(quoted) = text.strip_prefix("['") {
        return quoted.split_once("']");
    }
    if let Some(bracketed) = text.strip_prefix('[') {
        return bracketed
            .split_once(']')
            .filter(|(index, _)| index.parse::<usize>().is_ok());
    }
    split_name(text.strip_prefix('.')?)
}

fn split_name(text: &str) -> Option<(&str, &str)> {
    let end = text.find(|character: char| !character.is_alphanumeric() && !"-_".contains(character));
    let (name, rest) = text.split_at(end.unwrap_or(text.len()));
    if name.is_empty() { None } else { Some((name, rest)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_has_names_indexes_and_quoted_keys() {
        assert_eq!(
            field_segments("spec.rules[10].host"),
            Some(vec!["spec", "rules", "10", "host"])
        );
        assert_eq!(
            field_segments("metadata.labels['a.b/c']"),
            Some(vec!["metadata", "labels", "a.b/c"])
        );
    }

    #[test]
    fn prose_is_not_a_path() {
        for text in [
            "",
            "the route",
            "spec.",
            "spec[]",
            "spec[x]",
            "spec['open",
            "spec.tls[0] (Secret a/b)",
        ] {
            assert_eq!(field_segments(text), None, "{text}");
        }
    }
}
