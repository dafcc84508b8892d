//! The CORS headers for requests other than preflights.

use super::{Fields, hex};
use crate::{Filters, text};

/// Removes the CORS filters and returns their fields, unless an origin needs a wildcard or a pattern.
pub(super) fn take_filters(filters: &mut Filters) -> Fields {
    let has_star = |list: &Vec<String>| list.iter().any(|item| item == "*");
    let has_mode = filters.cors_mode.is_some();
    let origins = match &filters.cors {
        Some(origins) if has_star(origins) => if has_mode { "star" } else { "echo" }.to_owned(),
        Some(origins) if filters.cors_pattern.is_none() && !origins.iter().any(|it| it.contains('*')) => {
            origins.iter().fold(",".to_owned(), |all, origin| all + &hex(origin.as_bytes()) + ",")
        }
        _ => return Fields::new(),
    };
    (filters.cors, filters.cors_pattern, filters.cors_mode) = (None, None, None);
    let joined = |list: Option<Vec<String>>| list.map(|list| list.join(","));
    // `*` repeats what a preflight has requested.
    let allowed = |list| joined(list).filter(|list| has_mode && !list.split(',').any(|item| item == "*"));
    let headers = [
        ("allow-credentials", filters.cors_credentials.take()),
        ("expose-headers", joined(filters.cors_expose.take())),
        ("allow-methods", allowed(filters.cors_methods.take())),
        ("allow-headers", allowed(filters.cors_headers.take())),
        ("max-age", filters.cors_max_age.take().filter(|_| has_mode).map(|seconds| seconds.to_string())),
    ];
    let encode = |(name, value): (_, Option<String>)| {
        Some((name, text::encode(&value.filter(|it| !it.is_empty())?.replace(',', ", "), ",")))
    };
    [("origins", origins)].into_iter().chain(headers.into_iter().filter_map(encode)).collect()
}
