//! HAProxy's maps, through Lua's class `Map`.

use std::{cell::RefCell, rc::Rc};

use bstr::ByteSlice as _;
use mlua::{Function, Lua, LuaString, ObjectLike as _, Result, Table};
use request_engine::MapName;

/// The number of a key's first bytes among which [`Maps::prefix_length`] tries every length.
const MAX_TRIED_KEY_BYTES: usize = 320;

pub(crate) struct Maps {
    loaded: Vec<(MapName, Map)>,
    /// `path-prefix.map`, for lookups of whole keys.
    prefix_keys: Map,
    /// The key of the last lookup, and its string in Lua. Several maps get the same key, and a new string is costly.
    last_key: RefCell<(Vec<u8>, LuaString)>,
}

/// An object of `Map.new`, with its method `lookup`.
struct Map {
    object: Table,
    lookup: Function,
}

// === impl Maps ===

impl Maps {
    pub(crate) fn load(lua: &Lua, names: impl Iterator<Item = MapName>) -> Result<Self> {
        let load = |name: MapName| {
            let kind = match name {
                MapName::TrustedProxies => "_ip",
                name if name.is_prefix() => "_beg",
                _ => "_str",
            };
            Ok((name, Map::load(lua, name, kind)?))
        };
        Ok(Self {
            loaded: names.map(load).collect::<Result<_>>()?,
            prefix_keys: Map::load(lua, MapName::PathPrefix, "_str")?,
            last_key: RefCell::new((Vec::new(), lua.create_string("")?)),
        })
    }

    /// A map that is not loaded is empty.
    pub(crate) fn lookup(&self, lua: &Lua, name: MapName, key: &[u8]) -> Result<Option<Rc<str>>> {
        let Some((_, map)) = self.loaded.iter().find(|(loaded, _)| *loaded == name) else {
            return Ok(None);
        };
        Ok(self
            .lookup_in(lua, map, key)?
            .map(|value| Rc::from(value.as_bytes().to_str_lossy())))
    }

    fn lookup_in(&self, lua: &Lua, map: &Map, key: &[u8]) -> Result<Option<LuaString>> {
        let (bytes, string) = &mut *self.last_key.borrow_mut();
        if bytes != key {
            *string = lua.create_string(key)?;
            key.clone_into(bytes);
        }
        map.lookup.call((&map.object, &*string))
    }

    /// Returns the length of the key at which `path-prefix.map` has found `value`. Lua gets no key from a lookup.
    pub(crate) fn prefix_length(&self, lua: &Lua, key: &[u8], value: &str) -> Result<usize> {
        let has_value = |length| {
            Ok::<_, mlua::Error>(self.lookup(lua, MapName::PathPrefix, &key[..length])?.as_deref() == Some(value))
        };
        let mut shortest = key.len().min(MAX_TRIED_KEY_BYTES);
        if shortest == key.len() || has_value(shortest)? {
            // A shorter key may have the same value, so a bisection could end there.
            for length in (0..=shortest).rev() {
                if self.lookup_in(lua, &self.prefix_keys, &key[..length])?.is_some() {
                    return Ok(length);
                }
            }
        }
        let mut longest = key.len();
        while shortest < longest {
            let middle = shortest.midpoint(longest);
            if has_value(middle)? {
                longest = middle;
            } else {
                shortest = middle + 1;
            }
        }
        Ok(longest)
    }
}

// === impl Map ===

impl Map {
    fn load(lua: &Lua, name: MapName, kind: &str) -> Result<Self> {
        let class: Table = lua.globals().get("Map")?;
        let object: Table = class.call_function("new", (name.file(), class.get::<i64>(kind)?))?;
        Ok(Self {
            lookup: object.get("lookup")?,
            object,
        })
    }
}
