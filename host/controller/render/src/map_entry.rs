//! `map_entry`, which claims a key of a map or a part of its value.

use std::{cell::RefCell, sync::Arc};

use haptic_model::{BackendNames, FilePath, translation::MapEntries};
use minijinja::{Error, State, Value, value::Kwargs};

use crate::{
    failure::Cause,
    functions::{path, words},
    session::{safe, try_with},
    sink, strings,
    values::{Part, sort_key},
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MapClaim {
    pub(crate) map: FilePath,
    pub(crate) key: Arc<str>,
    pub(crate) value: Arc<str>,
    /// The separator, if the claim shares the key with others.
    pub(crate) join: Option<char>,
    pub(crate) order: Box<[Part]>,
    /// Whether the claim gets a warning if a guard with a higher order is in its line.
    pub(crate) shadowed_by_guards: bool,
    /// The text that identifies the requests of this part of a line. Only the first part with this text gets them.
    pub(crate) condition: Option<Arc<str>>,
    pub(crate) overflow: Option<Arc<Overflow>>,
    pub(crate) backends: Option<BackendNames>,
    /// Whether the entry restricts access.
    pub(crate) guard: bool,
    /// Whether the claim yields to every other claim of the key, without a finding.
    pub(crate) yields: bool,
    /// The template that called `map_entry`.
    pub(crate) writer: Option<Arc<str>>,
}

/// How a joined line continues in other entries if it is too long.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Overflow {
    /// The text before the key of each such entry.
    pub(crate) prefix: String,
    /// The last part of the line if claims are skipped.
    pub(crate) skipped: String,
}

pub(crate) fn map_entry(state: &State, map: &str, kwargs: Kwargs) -> Result<Value, Error> {
    let key: Value = kwargs.get("key")?;
    let value: Value = kwargs.get("value")?;
    let join = kwargs.get::<Option<&str>>("join")?.map(separator).transpose()?;
    let order = kwargs
        .get::<Option<Value>>("order")?
        .map(sort_key)
        .transpose()?
        .unwrap_or_default();
    let shadowed_by_guards = kwargs
        .get::<Option<Value>>("shadowed_by_guards")?
        .is_some_and(|flag| flag.is_true());
    let condition = kwargs.get::<Option<&str>>("condition")?.map(strings::shared);
    let overflow = kwargs
        .get::<Option<Value>>("overflow")?
        .map(|value| overflow(&value, join))
        .transpose()?;
    let backends = kwargs
        .get::<Option<Value>>("backends")?
        .as_ref()
        .map(words)
        .transpose()?
        .unwrap_or_default();
    let guard = kwargs
        .get::<Option<Value>>("guard")?
        .is_some_and(|guard| guard.is_true());
    let yields = kwargs
        .get::<Option<Value>>("yields")?
        .is_some_and(|yields| yields.is_true());
    kwargs.assert_all_used()?;
    let key = words(&key)?.concat();
    let value = words(&value)?.concat();
    let claim = MapClaim {
        join,
        order,
        shadowed_by_guards,
        condition,
        overflow,
        backends: backend_names(backends.iter().map(|name| strings::shared(name))),
        guard,
        yields,
        ..MapClaim::plain(shared_path(map)?, key.into(), strings::shared(&value))
    };
    declare(state, claim)?;
    Ok(safe(""))
}

/// Declares the translator's entries.
pub(crate) fn declare_all(state: &State, keys: &[(&str, String)], entries: &MapEntries) -> Result<(), Error> {
    let value = strings::shared(&entries.value);
    let backends = backend_names(entries.backends.iter().map(|name| strings::shared(name)));
    let overflow = entries.overflow.map(|overflow| {
        Arc::new(Overflow {
            prefix: overflow.prefix.to_owned(),
            skipped: overflow.skipped.to_owned(),
        })
    });

    for (map, key) in keys {
        let claim = MapClaim {
            join: entries.join,
            order: entries.order.iter().copied().map(Part::Number).collect(),
            shadowed_by_guards: entries.shadowed_by_guards,
            condition: entries.condition.as_deref().map(strings::shared),
            overflow: overflow.clone(),
            backends: backends.clone(),
            guard: entries.guard,
            yields: entries.yields,
            ..MapClaim::plain(shared_path(map)?, key.as_str().into(), Arc::clone(&value))
        };
        declare(state, claim)?;
    }
    Ok(())
}

fn declare(state: &State, claim: MapClaim) -> Result<(), Error> {
    let MapClaim { key, value, .. } = &claim;
    sink::map_key(key).map_err(Cause::unsafe_value)?;
    sink::map_value(value).map_err(Cause::unsafe_value)?;
    sink::map_line(key, value, sink::MAX_MAP_LINE).map_err(|error| Cause::unsafe_value(error).hint("shorten it"))?;
    if let Some(separator) = claim.join.filter(|separator| value.contains(*separator)) {
        let message = format!("{} contains the separator {separator}", sink::quoted(value));
        return Err(Cause::unsafe_value(message)
            .hint("encode the value, or join with another character")
            .into());
    }

    try_with(|session| {
        session.check_quarantine(|quarantined| quarantined.entry(&claim.map, &claim.key, &claim.value))?;
        let writer = session.names.current(state);
        session.records().map_entries.push(MapClaim { writer, ..claim });
        Ok(())
    })
}

/// Returns the path of a map. Thousands of claims keep the same few.
fn shared_path(name: &str) -> Result<FilePath, Cause> {
    const MAX_RECENT: usize = 32;
    thread_local! {
        static RECENT: RefCell<Vec<FilePath>> = const { RefCell::new(Vec::new()) };
    }
    RECENT.with_borrow_mut(|recent| {
        if let Some(known) = recent
            .iter()
            .find(|known| known.as_str().strip_prefix("maps/") == Some(name))
        {
            return Ok(known.clone());
        }
        recent.truncate(MAX_RECENT - 1);
        recent.insert(0, path("maps", name)?);
        Ok(recent[0].clone())
    })
}

/// Accepts a single character only, because a longer separator could arise where two values meet.
fn separator(join: &str) -> Result<char, Cause> {
    let mut characters = join.chars();
    match (characters.next(), characters.next()) {
        (Some(separator), None) if !separator.is_control() => Ok(separator),
        _ => Err(Cause::usage(format!(
            "`join` must be one printable character, not {}",
            sink::quoted(join)
        ))
        .hint("use a character that no value contains, such as `^`")),
    }
}

fn overflow(fields: &Value, join: Option<char>) -> Result<Arc<Overflow>, Cause> {
    let text = |name: &str| {
        let text = fields.get_attr(name).ok()?.as_str()?.to_owned();
        let separator = join?;
        text.chars()
            .all(|c| c.is_ascii_graphic() && c != separator)
            .then_some(text)
    };
    match (text("prefix"), text("skipped")) {
        (Some(prefix), Some(skipped)) => Ok(Arc::new(Overflow { prefix, skipped })),
        _ => Err(
            Cause::usage("`overflow` needs `join`, and a map with the words `prefix` and `skipped`")
                .hint("neither may contain white space or the separator"),
        ),
    }
}

/// Returns the distinct names in order, or `None` if there are none.
pub(crate) fn backend_names(names: impl Iterator<Item = Arc<str>>) -> Option<BackendNames> {
    let mut names: Vec<_> = names.collect();
    names.sort_unstable();
    names.dedup();
    names.shrink_to_fit();
    (!names.is_empty()).then(|| Arc::new(names))
}

// === impl MapClaim ===

impl MapClaim {
    pub(crate) fn plain(map: FilePath, key: Arc<str>, value: Arc<str>) -> Self {
        Self {
            map,
            key,
            value,
            join: None,
            order: Box::default(),
            shadowed_by_guards: false,
            condition: None,
            overflow: None,
            backends: None,
            guard: false,
            yields: false,
            writer: None,
        }
    }
}
