//! The users of basic authentication.

use std::collections::{BTreeMap, BTreeSet};

use crate::translation::{Collection, Finding, Reason, Translation};
use route_model::{regex, text};

use crate::options::UserFormat;
use serde::Serialize;

/// The hashes that only crypt(3) can verify, by the namespace of their Secret.
const HASHES: Collection<(String,), PasswordHash> = Collection::new("password-hashes");

/// A user of a HAProxy userlist.
#[derive(Clone, PartialEq, Serialize)]
struct PasswordHash {
    user: String,
    hash: String,
    cost: u64,
}

const MAX_USERS: usize = 1000;

/// Declares the users of the Secret `NAMESPACE/NAME`, and returns whether anybody can log in.
pub(super) fn declare(
    translation: &mut Translation,
    namespace: &str,
    secret: &str,
    format: UserFormat,
    data: &BTreeMap<String, String>,
) -> bool {
    let users: Vec<(&str, String)> = if format == UserFormat::Map {
        data.iter().map(|(name, hash)| (name.as_str(), hash.clone())).collect()
    } else {
        let lines = data
            .get("auth")
            .into_iter()
            .flat_map(|file| file.lines())
            .map(values::file_content);
        lines
            .filter(|line| !line.is_empty() && !line.starts_with('#'))
            .map(split_user)
            .collect()
    };
    let mut has_users = false;
    let mut seen = BTreeSet::new();
    let mut skipped = users.len().saturating_sub(MAX_USERS);
    for (name, hash) in users.iter().take(MAX_USERS).filter(|(name, _)| seen.insert(*name)) {
        let hash = values::file_content(hash);
        let is_name = (1..=256).contains(&name.chars().count());
        let is_text = !name.contains(char::REPLACEMENT_CHARACTER) && !hash.contains(char::REPLACEMENT_CHARACTER);
        let Some(cost) = hash_cost(hash).filter(|_| is_name && is_text) else {
            skipped += 1;
            continue;
        };
        let user = text::digest(&[namespace, hash].concat(), 32);
        let value = if cost == 0 {
            hash.to_owned()
        } else {
            format!("{{CRYPT}}{user}")
        };
        translation.map_entry(
            "credentials.map",
            &format!("{secret}:{}|{}", format.name(), text::encode(name, "")),
            &text::encode(&value, ""),
        );
        if cost > 0 {
            // Only crypt(3) can verify this hash. Its user name is the digest that credentials.map refers to.
            let hash = hash.to_owned();
            HASHES.emit(translation, (namespace,), &PasswordHash { user, hash, cost });
        }
        has_users = true;
    }
    let problem = match skipped {
        0 if has_users => return true,
        0 => format!(
            "no users{}",
            if format == UserFormat::Map {
                ""
            } else {
                " under the key auth"
            }
        ),
        _ => format!("users that cannot log in, because their hash is unknown or over a limit: {skipped}"),
    };
    let hint = "create the hashes with htpasswd; `haptic docs authentication#passwords` lists the formats and limits";
    let finding = Finding::warning(
        Reason::UnresolvedReference,
        format!("Secret {secret} has {problem}"),
        hint,
    );
    translation.warn_at_option("basic-auth-secret", finding.referring_to("Secret", secret));
    has_users
}

/// Parses `NAME:HASH[:COMMENT]` or `NAME::PASSWORD`.
fn split_user(line: &str) -> (&str, String) {
    let (name, rest) = line.split_once(':').unwrap_or((line, ""));
    match rest.split_once(':') {
        Some(("", password)) => (name, format!("{{PLAIN}}{password}")),
        other => (name, other.map_or(rest, |(hash, _)| hash).to_owned()),
    }
}

/// Returns the cost of a supported hash. It is 0 for those that Lua verifies.
fn hash_cost(hash: &str) -> Option<u64> {
    let is_crypt = |text, length| text::is_word(text, length, "./");
    if let Some(password) = hash.strip_prefix("{PLAIN}") {
        return ((1..=256).contains(&password.chars().count()) && !password.contains('\n')).then_some(0);
    }
    if let Some(digest) = hash.strip_prefix("{SHA}").or(hash.strip_prefix("{SSHA}")) {
        return text::is_word(digest, 28..=200, "+/=").then_some(0);
    }
    match hash.splitn(5, '$').collect::<Vec<_>>()[..] {
        [des] => is_crypt(des, 13..=13).then_some(1),
        ["", "1" | "apr1", salt, digest] => {
            (regex!(r"^\S{0,8}$").is_match(salt) && is_crypt(digest, 22..=22)).then_some(0)
        }
        ["", "2a" | "2b" | "2y", rounds, digest] if is_crypt(digest, 53..=53) => (4..=12)
            .find(|known| format!("{known:02}") == rounds)
            .map(|rounds| 1 << rounds),
        ["", "5" | "6", ref rounds @ .., salt, digest] if is_crypt(salt, 0..=16) && is_crypt(digest, 43..=86) => {
            let digits = rounds.first().unwrap_or(&"rounds=5000").strip_prefix("rounds=")?;
            let rounds: u64 = digits.parse().ok().filter(|_| !digits.starts_with(['0', '+']))?;
            (1000..500_000).contains(&rounds).then_some(rounds / 100)
        }
        ["", "y", "j7T" | "j9T", salt, digest] => (is_crypt(salt, 1..=86) && is_crypt(digest, 43..=43)).then_some(512),
        _ => None,
    }
}
