//! Finds misspelt values and names.

use haptic_plugin_sdk::haproxy::Options;

use crate::types::{Field, Vocabulary};

/// The kinds that own routes in the bundled libraries.
const KINDS: [&str; 5] = ["Ingress", "HTTPRoute", "GRPCRoute", "TLSRoute", "TCPRoute"];
/// The most fields that a message lists.
const MAX_LISTED_FIELDS: usize = 20;

/// Rejects a text that is never one of the vocabulary's values.
pub(super) fn check_word(vocabulary: &Vocabulary, text: &str) -> Result<(), String> {
    match vocabulary {
        Vocabulary::Closed(words) if !words.iter().any(|word| word == text) => {
            let mut words = words.to_vec();
            words.dedup();
            Err(format!(
                "the value is never '{text}'; use one of '{}'",
                words.join("', '")
            ))
        }
        Vocabulary::LineOptions if !Options::is_known(text) => Err(format!(
            "'{text}' is no option of a server or bind; use its keyword in haproxy.cfg"
        )),
        Vocabulary::Kinds if !KINDS.contains(&text) => match KINDS.iter().find(|kind| is_misspelt_kind(text, kind)) {
            Some(kind) => Err(format!(
                "the kind is never '{text}'; use '{kind}', or compare `string(…)` of the field with a kind of your own"
            )),
            None => Ok(()),
        },
        _ => Ok(()),
    }
}

/// Returns the next step for an unknown field, or for a missing one if `name` is empty.
pub(super) fn suggest_fields(fields: &[Field], name: &str) -> String {
    let names: Vec<&str> = fields.iter().map(|field| &*field.name).collect();
    if names.len() <= MAX_LISTED_FIELDS {
        return format!("use one of {}", names.join(", "));
    }

    // Only the options are that many.
    match names.iter().find(|known| is_typo(&name.replace('_', ""), known)) {
        Some(known) => format!("did you mean `{known}`?"),
        None => "use the name of a field of RoutePolicy".to_owned(),
    }
}

fn is_misspelt_kind(text: &str, kind: &str) -> bool {
    // Another first letter makes another protocol, as in `MCPRoute`.
    let is_other_protocol = text.get(1..) == kind.get(1..) && !text.eq_ignore_ascii_case(kind);
    let is_plural = text
        .strip_suffix("es")
        .is_some_and(|stem| stem.eq_ignore_ascii_case(kind));
    is_plural || is_typo(text, kind) && !is_other_protocol
}

/// Returns whether the texts differ only in case, and in one character or one swap of neighbours.
fn is_typo(text: &str, known: &str) -> bool {
    let text = text.to_ascii_lowercase().into_bytes();
    let known = known.to_ascii_lowercase().into_bytes();

    let start = text
        .iter()
        .zip(&known)
        .take_while(|(left, right)| left == right)
        .count();
    let text = &text[start..];
    let known = &known[start..];
    let ends = text.iter().rev().zip(known.iter().rev());
    let end = ends.take_while(|(left, right)| left == right).count();

    match (&text[..text.len() - end], &known[..known.len() - end]) {
        ([] | [_], [] | [_]) => true,
        ([first, second], swapped) => swapped == [*second, *first],
        _ => false,
    }
}
