//! Typed collections, through which the units of one stage pass values to those of later stages.

use std::{any::Any, marker::PhantomData, sync::Arc};

use haptic_model::translation::{CollectedValue, KeyPart as Part, NativeValue};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::json;

use super::{Result, Stop, Translation, decode_set_fields, fuel::json_bytes, parse, to_text};

/// A collection whose keys are tuples `K` of `String`, `u64` and unit enums, and whose values are `V`.
///
/// A reader names the start of a key. It gets the values in the order of their keys, and for one key those of the oldest
/// object first. Its unit runs again when that result changes. The values stay Rust values unless a template reads them.
pub(crate) struct Collection<K, V> {
    name: &'static str,
    types: PhantomData<fn() -> (K, V)>,
}

/// An argument for a part of a key that has the type `P`.
pub(crate) trait KeyPart<P>: Serialize {
    /// Returns the number or the text that it is in JSON.
    fn part(&self) -> Part<'_> {
        let value = json!(self);
        value
            .as_i64()
            .map_or_else(|| Part::Text(to_text(&value).into()), Part::Number)
    }
}

/// A tuple with the first parts of a key `K`.
pub(crate) trait Prefix<K> {
    fn parts(&self) -> Vec<Part<'_>>;
}

/// A tuple with all parts of a key `K`.
pub(crate) trait WholeKey<K>: Prefix<K> {}

// === impl Collection ===

impl<K, V> Collection<K, V> {
    pub(crate) const fn new(name: &'static str) -> Self {
        Self {
            name,
            types: PhantomData,
        }
    }

    pub(crate) const fn name(&self) -> &'static str {
        self.name
    }

    pub(crate) fn emit<B>(&self, translation: &mut Translation, key: impl WholeKey<K>, value: &B)
    where
        B: ToOwned<Owned = V> + ?Sized,
        V: NativeValue + Serialize,
    {
        let value = Box::new(value.to_owned());
        let bytes = json_bytes(&*value);
        let _ = translation.host.emit(self.name, &key.parts(), value, bytes);
    }

    /// Returns the distinct keys.
    pub(crate) fn keys(&self, translation: &mut Translation, prefix: impl Prefix<K>) -> Result<Vec<K>>
    where
        K: DeserializeOwned,
    {
        let keys = translation.host.keys(self.name, &prefix.parts())?;
        parse(&json!(keys)).map_err(|error| self.unreadable(&error))
    }

    pub(crate) fn count(&self, translation: &mut Translation, prefix: impl Prefix<K>) -> Result<usize> {
        Ok(translation.host.count_values(self.name, &prefix.parts())?)
    }

    pub(crate) fn count_keys(&self, translation: &mut Translation, prefix: impl Prefix<K>) -> Result<usize> {
        Ok(translation.host.count_keys(self.name, &prefix.parts())?)
    }

    /// Returns `false` if the unit has failed.
    pub(crate) fn contains(&self, translation: &mut Translation, prefix: impl Prefix<K>) -> bool {
        self.count_keys(translation, prefix).is_ok_and(|count| count > 0)
    }

    fn unreadable(&self, error: &str) -> Stop {
        format!("cannot read from the collection {}: {error}", self.name).into()
    }
}

/// A value of another type fails the unit.
impl<K, V: DeserializeOwned + Send + Sync + 'static> Collection<K, V> {
    /// Returns a copy of the first value, which costs fuel for its size.
    pub(crate) fn first(&self, translation: &mut Translation, prefix: impl Prefix<K>) -> Result<Option<V>>
    where
        V: Clone,
    {
        Ok(self.copies(translation, &prefix.parts(), 1)?.pop())
    }

    /// Returns the first value at a fixed price.
    pub(crate) fn first_shared(&self, translation: &mut Translation, prefix: impl Prefix<K>) -> Result<Option<Arc<V>>> {
        let first = translation.host.values(self.name, &prefix.parts(), 1)?.pop();
        first.map(|value| self.typed(value)).transpose()
    }

    pub(crate) fn all(&self, translation: &mut Translation, prefix: impl Prefix<K>) -> Result<Vec<V>>
    where
        V: Clone,
    {
        self.copies(translation, &prefix.parts(), usize::MAX)
    }

    fn copies(&self, translation: &mut Translation, prefix: &[Part], limit: usize) -> Result<Vec<V>>
    where
        V: Clone,
    {
        let mut copies = Vec::new();
        for value in translation.host.values(self.name, prefix, limit)? {
            if let CollectedValue::Native { bytes, .. } = value {
                translation.spend_bytes(bytes)?;
            }
            copies.push(Arc::unwrap_or_clone(self.typed(value)?));
        }
        Ok(copies)
    }

    fn typed(&self, value: CollectedValue) -> Result<Arc<V>> {
        match value {
            CollectedValue::Native { value, .. } => (value as Arc<dyn Any + Send + Sync>)
                .downcast()
                .map_err(|_| self.unreadable("a value has another type")),
            CollectedValue::Json(text) => decode_set_fields(&text)
                .map(Arc::new)
                .map_err(|error| self.unreadable(&error)),
        }
    }
}

impl<K> Collection<K, bool> {
    /// Adds a key to a collection that is only a set of keys.
    pub(crate) fn insert(&self, translation: &mut Translation, key: impl WholeKey<K>) {
        let _ = translation.host.insert(self.name, &key.parts());
    }
}

// === impl KeyPart ===

impl KeyPart<String> for str {
    fn part(&self) -> Part<'_> {
        Part::Text(self.into())
    }
}

impl KeyPart<String> for String {
    fn part(&self) -> Part<'_> {
        Part::Text(self.into())
    }
}

impl KeyPart<u64> for u8 {}
impl KeyPart<u64> for u64 {}

impl<P, T: KeyPart<P> + ?Sized> KeyPart<P> for &T {
    fn part(&self) -> Part<'_> {
        T::part(self)
    }
}

// === impl Prefix ===

impl<K> Prefix<K> for () {
    fn parts(&self) -> Vec<Part<'_>> {
        Vec::new()
    }
}

impl WholeKey<()> for () {}

impl<K, T: Prefix<K>> Prefix<K> for &T {
    fn parts(&self) -> Vec<Part<'_>> {
        T::parts(self)
    }
}

impl<K, T: WholeKey<K>> WholeKey<K> for &T {}

impl Prefix<Vec<String>> for Vec<&str> {
    fn parts(&self) -> Vec<Part<'_>> {
        self.iter().map(|part| Part::Text((*part).into())).collect()
    }
}

impl WholeKey<Vec<String>> for Vec<&str> {}

/// Makes a tuple of arguments a whole key of its own length, and a prefix of the keys that have these further parts.
macro_rules! tuple_keys {
    ($given:tt $(, $further:tt)*) => {
        tuple_keys!(@whole $given);
        tuple_keys!(@prefix $given []);
        $(tuple_keys!(@prefix $given $further);)*
    };
    (@whole [$($index:tt: $argument:ident for $part:ident),+]) => {
        impl<$($part, $argument: KeyPart<$part>),+> WholeKey<($($part,)+)> for ($($argument,)+) {}
    };
    (@prefix [$($index:tt: $argument:ident for $part:ident),+] [$($further:ident),*]) => {
        impl<$($part, $argument: KeyPart<$part>,)+ $($further),*> Prefix<($($part,)+ $($further,)*)> for ($($argument,)+) {
            fn parts(&self) -> Vec<Part<'_>> {
                vec![$(KeyPart::<$part>::part(&self.$index)),+]
            }
        }
    };
}

tuple_keys!([0: A for P], [Q], [Q, R], [Q, R, S], [Q, R, S, T]);
tuple_keys!([0: A for P, 1: B for Q], [R], [R, S], [R, S, T]);
tuple_keys!([0: A for P, 1: B for Q, 2: C for R], [S], [S, T], [S, T, U]);
tuple_keys!([0: A for P, 1: B for Q, 2: C for R, 3: D for S], [T], [T, U]);
tuple_keys!([0: A for P, 1: B for Q, 2: C for R, 3: D for S, 4: E for T]);
tuple_keys!([0: A for P, 1: B for Q, 2: C for R, 3: D for S, 4: E for T, 5: F for U]);
tuple_keys!([0: A for P, 1: B for Q, 2: C for R, 3: D for S, 4: E for T, 5: F for U, 6: G for V]);
