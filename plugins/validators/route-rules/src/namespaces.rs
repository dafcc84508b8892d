//! The namespaces that a rule applies to.

const MAX_NAME_BYTES: usize = 63;

/// Each pattern is a name, or the start of one followed by `*`.
pub(crate) struct NamespaceSelector {
    included: Vec<String>,
    excluded: Vec<String>,
}

impl NamespaceSelector {
    pub(crate) fn new(included: Option<Vec<String>>, excluded: Vec<String>) -> Result<Self, String> {
        let included = included.unwrap_or_else(|| vec!["*".to_owned()]);
        if included.is_empty() {
            return Err("`namespaces` is empty, so the rule would never apply; omit it for all namespaces".to_owned());
        }

        for (field, patterns) in [("namespaces", &included), ("excludedNamespaces", &excluded)] {
            if let Some(pattern) = patterns.iter().find(|pattern| !can_match(pattern)) {
                return Err(format!(
                    "`{field}` has `{pattern}`, which matches no namespace; \
                     use lower-case letters, digits and `-`, and `*` only at the end"
                ));
            }
        }

        // As a name, a pattern is matched only by one that is at least as wide.
        if included.iter().all(|pattern| matches_any(&excluded, pattern)) {
            return Err("`excludedNamespaces` excludes all of the rule's namespaces; remove an entry".to_owned());
        }
        Ok(Self { included, excluded })
    }

    pub(crate) fn selects(&self, namespace: &str) -> bool {
        matches_any(&self.included, namespace) && !matches_any(&self.excluded, namespace)
    }
}

fn matches_any(patterns: &[String], namespace: &str) -> bool {
    patterns.iter().any(|pattern| match pattern.strip_suffix('*') {
        Some(start) => namespace.starts_with(start),
        None => pattern == namespace,
    })
}

fn can_match(pattern: &str) -> bool {
    let start = pattern.strip_suffix('*').unwrap_or(pattern);
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';

    !pattern.is_empty()
        && !pattern.starts_with('-')
        && !pattern.ends_with('-')
        && start.len() <= MAX_NAME_BYTES
        && start.bytes().all(is_allowed)
}
