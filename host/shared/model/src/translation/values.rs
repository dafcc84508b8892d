//! The translator's own values, which the render stores without knowing their types.

use std::{
    any::{Any, TypeId},
    borrow::Cow,
    collections::BTreeMap,
    fmt,
    sync::Arc,
};

use parking_lot::Mutex;
use serde::Serialize;
use serde_json::Value;

use crate::ObjectRef;

/// A value in a collection. It becomes JSON only when a template reads it.
pub trait NativeValue: Any + Send + Sync {
    fn equals(&self, other: &dyn NativeValue) -> bool;

    fn to_json(&self) -> Value;
}

/// One part of a collection's key. Numbers sort before texts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum KeyPart<'a> {
    Number(i64),
    Text(Cow<'a, str>),
}

/// A value that was read from a collection.
pub enum CollectedValue {
    Native {
        value: Arc<dyn NativeValue>,
        /// Its length as JSON, which is the price of a copy.
        bytes: usize,
    },
    /// The JSON of a value that a template has emitted.
    Json(String),
}

/// A result of the translator for the command that has started the render.
#[derive(Clone, Debug)]
pub struct Report {
    /// The object of the unit.
    pub object: Option<ObjectRef>,
    pub value: Arc<dyn NativeValue>,
}

type SharedAny = Arc<dyn Any + Send + Sync>;

/// The settings of one configuration, by name and by the type into which they were parsed.
#[derive(Default)]
pub struct ParsedSettings(Mutex<BTreeMap<(TypeId, &'static str), SharedAny>>);

// === impl NativeValue ===

impl<T: PartialEq + Serialize + Any + Send + Sync> NativeValue for T {
    fn equals(&self, other: &dyn NativeValue) -> bool {
        (other as &dyn Any).downcast_ref() == Some(self)
    }

    fn to_json(&self) -> Value {
        serde_json::to_value(self).expect("the keys of all maps are strings")
    }
}

/// A value may have a tenant's credentials.
impl fmt::Debug for dyn NativeValue {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("NativeValue")
    }
}

// === impl Report ===

impl Report {
    /// Returns the value if it has this type.
    pub fn get<T: Any>(&self) -> Option<&T> {
        (&*self.value as &dyn Any).downcast_ref()
    }
}

// === impl ParsedSettings ===

impl ParsedSettings {
    pub fn get<T: Any + Send + Sync>(&self, name: &'static str) -> Option<Arc<T>> {
        Arc::clone(self.0.lock().get(&(TypeId::of::<T>(), name))?)
            .downcast()
            .ok()
    }

    pub fn insert<T: Any + Send + Sync>(&self, name: &'static str, value: Arc<T>) {
        self.0.lock().insert((TypeId::of::<T>(), name), value);
    }
}
