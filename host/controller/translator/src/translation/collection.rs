//! Typed collections, through which the units of one stage pass values to those of later stages.

use std::{borrow::Borrow, marker::PhantomData};

use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

use super::{Query, Result, Translation, parse};

/// A collection whose keys are tuples `K` of `String`, `u64` and unit enums, and whose values are `V`.
///
/// A reader names the start of a key. It gets the values in the order of their keys, and for one key those of the oldest
/// object first. Its unit runs again when that result changes.
pub(crate) struct Collection<K, V> {
    name: &'static str,
    types: PhantomData<fn() -> (K, V)>,
}

/// An argument for a part of a key that has the type `P`.
pub(crate) trait KeyPart<P>: Serialize {}

/// A tuple with the first parts of a key `K`.
pub(crate) trait Prefix<K> {
    fn parts(&self) -> Vec<Value>;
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

    pub(crate) fn emit<B: Serialize + ?Sized>(&self, translation: &mut Translation, key: impl WholeKey<K>, value: &B)
    where
        V: Borrow<B>,
    {
        translation.call("emit", self.name, json!({ "key": key.parts(), "value": value }));
    }

    /// Returns the first value, without its null fields. A value of another type fails the unit.
    pub(crate) fn first(&self, translation: &mut Translation, prefix: impl Prefix<K>) -> Result<Option<V>>
    where
        V: DeserializeOwned,
    {
        translation.get(self.query("first", &prefix))
    }

    /// Returns one field of the first value, so that a large value need not be read.
    pub(crate) fn first_field<F: DeserializeOwned>(
        &self,
        translation: &mut Translation,
        prefix: impl Prefix<K>,
        field: &str,
    ) -> Result<Option<F>> {
        translation.get(self.query("first", &prefix).field(&[field]))
    }

    /// Returns the first value as it was emitted. Unlike [`Self::first`], it treats a value of another type as absent.
    pub(crate) fn find(&self, translation: &mut Translation, prefix: impl Prefix<K>) -> Option<V>
    where
        V: DeserializeOwned,
    {
        parse(&translation.value(self.query("first", &prefix))).ok()?
    }

    /// Returns one field of the first value as it was emitted. A field of another type counts as absent.
    pub(crate) fn find_field<F: DeserializeOwned>(
        &self,
        translation: &mut Translation,
        prefix: impl Prefix<K>,
        field: &str,
    ) -> Option<F> {
        parse(&translation.value(self.query("first", &prefix).field(&[field]))).ok()?
    }

    pub(crate) fn all(&self, translation: &mut Translation, prefix: impl Prefix<K>) -> Result<Vec<V>>
    where
        V: DeserializeOwned,
    {
        translation.get(self.query("collected", &prefix))
    }

    /// Returns the distinct keys.
    pub(crate) fn keys(&self, translation: &mut Translation, prefix: impl Prefix<K>) -> Result<Vec<K>>
    where
        K: DeserializeOwned,
    {
        translation.get(self.query("keys", &prefix))
    }

    pub(crate) fn count(&self, translation: &mut Translation, prefix: impl Prefix<K>) -> Result<usize> {
        translation.get(self.query("count", &prefix))
    }

    pub(crate) fn count_keys(&self, translation: &mut Translation, prefix: impl Prefix<K>) -> Result<usize> {
        translation.get(self.query("key-count", &prefix))
    }

    pub(crate) fn contains(&self, translation: &mut Translation, prefix: impl Prefix<K>) -> bool {
        !translation.value(self.query("first", &prefix)).is_null()
    }

    fn query(&self, kind: &'static str, prefix: &impl Prefix<K>) -> Query {
        Query::new(kind, self.name, prefix.parts().into())
    }
}

impl<K> Collection<K, bool> {
    /// Adds a key to a collection that is only a set of keys.
    pub(crate) fn insert(&self, translation: &mut Translation, key: impl WholeKey<K>) {
        self.emit(translation, key, &true);
    }
}

// === impl KeyPart ===

impl KeyPart<String> for str {}
impl KeyPart<String> for String {}
impl KeyPart<u64> for u8 {}
impl KeyPart<u64> for u64 {}
/// An unvalidated port of an object. A string is a different key from the number. Anything but a string or an integer
/// fails the unit.
impl KeyPart<u64> for Value {}
impl<P, T: KeyPart<P> + ?Sized> KeyPart<P> for &T {}

// === impl Prefix ===

impl<K> Prefix<K> for () {
    fn parts(&self) -> Vec<Value> {
        Vec::new()
    }
}

impl WholeKey<()> for () {}

impl<K, T: Prefix<K>> Prefix<K> for &T {
    fn parts(&self) -> Vec<Value> {
        T::parts(self)
    }
}

impl<K, T: WholeKey<K>> WholeKey<K> for &T {}

impl Prefix<Vec<String>> for Vec<&str> {
    fn parts(&self) -> Vec<Value> {
        self.iter().map(|part| json!(part)).collect()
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
            fn parts(&self) -> Vec<Value> {
                vec![$(json!(self.$index)),+]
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
