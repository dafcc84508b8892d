//! The results of `collected` and `collected_keys`. Both share the collection's storage and know their length.

use std::sync::Arc;

use imbl::OrdMap;
use minijinja::{
    Value,
    value::{Enumerator, Object, ObjectExt as _, ObjectRepr},
};

use super::{
    Key, Part,
    collection::{Collection, Values, starting_at},
    tracking::View,
};

/// The result of `collected`.
#[derive(Debug)]
pub(super) struct Collected {
    values: Values,
    prefix: Arc<Key>,
    length: usize,
}

/// The result of `collected_keys`. `render_each` recognizes it and takes a fast path.
#[derive(Debug)]
pub(crate) struct CollectedKeys {
    keys: OrdMap<Arc<Key>, usize>,
    prefix: Arc<Key>,
    length: usize,
}

/// Takes `length` values, with an exact size hint, from which the engine derives `loop.length`.
fn exactly(length: usize, mut values: impl Iterator<Item = Value>) -> impl Iterator<Item = Value> {
    (0..length).map(move |_| values.next().unwrap_or_default())
}

// === impl Collected ===

impl Collected {
    pub(super) fn new(collection: &Collection, prefix: &[Part]) -> Self {
        let length = collection.length(View::Values, prefix);
        Self { values: collection.values.clone(), prefix: Arc::new(Key(prefix.into())), length }
    }

    fn values(&self) -> impl Iterator<Item = &Value> {
        starting_at(&self.values, &self.prefix).take(self.length).map(|data| &data.value)
    }
}

impl Object for Collected {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Seq
    }

    fn get_value(self: &Arc<Self>, index: &Value) -> Option<Value> {
        self.values().nth(index.as_usize()?).cloned()
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        self.mapped_enumerator(|this| Box::new(exactly(this.length, this.values().cloned())))
    }

    fn enumerator_len(self: &Arc<Self>) -> Option<usize> {
        Some(self.length)
    }
}

// === impl CollectedKeys ===

impl CollectedKeys {
    pub(super) fn new(collection: &Collection, prefix: &[Part]) -> Self {
        let length = collection.length(View::Keys, prefix);
        Self { keys: collection.keys.clone(), prefix: Arc::new(Key(prefix.into())), length }
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &Arc<Key>> {
        self.keys.range(Arc::clone(&self.prefix)..).take(self.length).map(|(key, _)| key)
    }
}

impl Object for CollectedKeys {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Seq
    }

    fn get_value(self: &Arc<Self>, index: &Value) -> Option<Value> {
        self.keys().nth(index.as_usize()?).cloned().map(Value::from_dyn_object)
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        self.mapped_enumerator(|this| Box::new(exactly(this.length, this.keys().cloned().map(Value::from_dyn_object))))
    }

    fn enumerator_len(self: &Arc<Self>) -> Option<usize> {
        Some(self.length)
    }
}
