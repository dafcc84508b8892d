//! `resources.<name>.list()`, `.select(path, values)`, `.fetch(key…)`, `.get_single(key…)`: tracked reads of the snapshot.

use std::sync::{Arc, OnceLock};

use haptic_model::{FindingCode, MinorVersion};
use haptic_store::{Objects, Presence, Read, ReadError, Snapshot};
use minijinja::{
    Error, ErrorKind, State, Value,
    value::{Enumerator, Kwargs, Object, ObjectExt as _, ObjectRepr, from_args},
};

use crate::{failure::Cause, secret_texts, session::with, strings};

/// The global `resources`.
#[derive(Debug)]
pub(crate) struct Resources;

/// The global `haproxy`.
#[derive(Debug)]
pub(crate) struct Haproxy;

#[derive(Debug)]
struct Resource {
    name: Arc<str>,
}

/// The result of `list` and `select`. It has its own type, so that `render_each` can recognize it and take a fast path.
#[derive(Debug)]
pub(crate) struct Selected {
    pub(crate) objects: Objects,
    by_index: OnceLock<Vec<Value>>,
}

/// Returns true for `resources` and `resources.NAME`, which look like maps but cannot be listed.
pub(crate) fn is_handle(value: &Value) -> bool {
    value.downcast_object_ref::<Resources>().is_some() || value.downcast_object_ref::<Resource>().is_some()
}

pub(crate) fn unknown_method(method: &str) -> Error {
    let known = "a resource has list(), select(path, values), fetch(key…) and get_single(key…)";
    Error::new(ErrorKind::UnknownMethod, format!("unknown method `{method}`: {known}"))
}

pub(crate) fn is_watched(resource: &str) -> bool {
    with(|session| session.inputs.snapshot.arity(resource).is_some()).unwrap_or(false)
}

/// Returns the objects whose index starts with `keys`.
pub(crate) fn fetch(resource: Arc<str>, keys: Box<[Arc<str>]>) -> Result<Vec<Arc<haptic_store::Object>>, Error> {
    let objects = track(&resource, &keys)?.fetch(&resource, &keys);
    objects.map_err(|error| system(&error))
}

pub(crate) fn get_single(
    resource: Arc<str>,
    keys: Box<[Arc<str>]>,
) -> Result<Option<Arc<haptic_store::Object>>, Error> {
    let object = track(&resource, &keys)?.get_single(&resource, &keys);
    object.map_err(|error| system(&error))
}

/// Makes the running unit or snippet depend on the objects with these keys.
fn track(resource: &Arc<str>, keys: &[Arc<str>]) -> Result<Arc<Snapshot>, Error> {
    let read = Read::Fetch {
        resource: Arc::clone(resource),
        keys: keys.into(),
    };
    with(|session| session.read(read))
}

// === impl Resources ===

impl Object for Resources {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Map
    }

    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        let name = strings::shared(key.as_str()?);
        is_watched(&name).then(|| Value::from_object(Resource { name }))
    }
}

// === impl Resource ===

impl Object for Resource {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Map
    }

    fn call_method(self: &Arc<Self>, state: &mut State, method: &str, args: &[Value]) -> Result<Value, Error> {
        let resource = Arc::clone(&self.name);
        match method {
            "list" => {
                if !args.is_empty() {
                    return Err(Cause::usage(format!("`resources.{resource}.list()` takes no argument")).into());
                }
                let snapshot = with(|session| {
                    session.read(Read::List {
                        resource: Arc::clone(&resource),
                    })
                })?;
                snapshot
                    .objects(&resource)
                    .map(Selected::value)
                    .map_err(|error| system(&error))
            }
            // Equivalent to `list() | selectattr(path, "in", values)`, but avoids an engine value per path segment.
            "select" => {
                let (args, options): (&[Value], Kwargs) = from_args(args)?;
                let presence = presence(&options)?;
                let [path, wanted] = args else {
                    return Err(Cause::usage(format!(
                        "`resources.{resource}.select(path, values)` takes two arguments"
                    ))
                    .into());
                };
                let path = field_names(path).ok_or_else(|| {
                    Cause::usage(format!(
                        "the path in `resources.{resource}.select(path, values)` must be a string like `spec.type` \
                         or a list of names"
                    ))
                })?;
                let wanted: Vec<Value> = wanted.try_iter()?.collect();
                let selection = with(|session| {
                    let snapshot = session.read(Read::List {
                        resource: Arc::clone(&resource),
                    });
                    session.memo.select(&snapshot, &resource, &path, &wanted, &presence)
                })?;
                selection
                    .map(|selection| Selected::value(selection.objects().clone()))
                    .map_err(|error| system(&error))
            }
            "fetch" => {
                let keys = keys(&resource, method, args)?;
                Ok(values(&fetch(resource, keys)?))
            }
            "get_single" => {
                let keys = keys(&resource, method, args)?;
                let single = get_single(resource, keys)?;
                if let Some(object) = &single {
                    secret_texts::record_object(state, object);
                }
                Ok(single.map_or_else(|| Value::from(()), |object| object.as_value()))
            }
            _ => Err(unknown_method(method)),
        }
    }
}

// === impl Selected ===

impl Selected {
    fn value(objects: Objects) -> Value {
        Value::from_object(Self {
            objects,
            by_index: OnceLock::new(),
        })
    }

    fn values(&self) -> impl Iterator<Item = Value> {
        self.objects.iter().map(haptic_store::Object::as_value)
    }
}

impl Object for Selected {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Seq
    }

    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        let index = key.as_usize()?;
        self.by_index
            .get_or_init(|| self.values().collect())
            .get(index)
            .cloned()
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        self.mapped_enumerator(|this| Box::new(this.values()))
    }

    fn enumerator_len(self: &Arc<Self>) -> Option<usize> {
        Some(self.objects.len())
    }
}

/// Parses a dotted path like `"spec.type"`, or a list of names for fields that contain a dot.
fn field_names(path: &Value) -> Option<Vec<Arc<str>>> {
    let names: Vec<Arc<str>> = match path.as_str() {
        Some("") => return None,
        Some(dotted) => dotted.split('.').map(Arc::from).collect(),
        None => path.try_iter().ok()?.map(|name| name.to_str()).collect::<Option<_>>()?,
    };
    (!names.is_empty()).then_some(names)
}

/// Reads the arguments `set` and `unset` of `select`.
fn presence(options: &Kwargs) -> Result<Vec<Presence>, Error> {
    let mut conditions = Vec::new();
    for name in ["set", "unset"] {
        let Some(path) = options.get::<Option<Value>>(name)?.filter(|path| !path.is_none()) else {
            continue;
        };
        let path = field_names(&path)
            .ok_or_else(|| Cause::usage(format!("`{name}` must be a path like `spec.type`, or a list of names")))?;
        conditions.push(if name == "set" {
            Presence::Set(path)
        } else {
            Presence::Unset(path)
        });
    }
    options.assert_all_used()?;
    Ok(conditions)
}

fn keys(resource: &str, method: &str, args: &[Value]) -> Result<Box<[Arc<str>]>, Error> {
    args.iter()
        .map(|arg| {
            arg.as_str()
                .map(strings::shared)
                .or_else(|| arg.as_i64().map(|number| number.to_string().into()))
                .ok_or_else(|| {
                    Cause::data(
                        FindingCode::InvalidValue,
                        format!(
                            "a key in `resources.{resource}.{method}(…)` must be a string, not {}",
                            arg.kind()
                        ),
                    )
                    .into()
                })
        })
        .collect()
}

fn values(objects: &[Arc<haptic_store::Object>]) -> Value {
    objects.iter().map(haptic_store::Object::as_value).collect()
}

fn system(error: &ReadError) -> Error {
    let code = match error {
        ReadError::Unreadable { .. } => FindingCode::ReadFailed,
        // Any user who can create an object can cause this, so it must not fail the render.
        ReadError::SeveralMatches { .. } => return Cause::data(FindingCode::InvalidValue, error.to_string()).into(),
        _ => FindingCode::TemplateFailed,
    };
    Cause::system(code, error.to_string()).into()
}

// === impl Haproxy ===

impl Object for Haproxy {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Map
    }

    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        let MinorVersion { major, minor } = with(|session| session.inputs.haproxy).ok()?;
        match key.as_str()? {
            "version" => Some(Value::from(vec![major, minor])),
            _ => None,
        }
    }

    fn call_method(self: &Arc<Self>, _: &mut State, method: &str, args: &[Value]) -> Result<Value, Error> {
        let number = |index: usize| {
            args.get(index)
                .and_then(Value::as_i64)
                .and_then(|n| u16::try_from(n).ok())
        };
        match (method, number(0), number(1)) {
            ("at_least", Some(major), Some(minor)) => Ok(Value::from(
                with(|session| session.inputs.haproxy)? >= MinorVersion::new(major, minor),
            )),
            _ => Err(Cause::usage("`haproxy` supports only `version` and `at_least(major, minor)`").into()),
        }
    }
}
