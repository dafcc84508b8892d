//! The declarations of the translator. They take the paths of the template functions.

use std::{any::Any, sync::Arc};

use haptic_model::{
    traits::DeclaredCheck,
    translation::{Aborted, Backend, HostResult, MapEntries, NativeValue, Notice, Outputs, Report},
};
use minijinja::{
    Error, State, Value, context,
    value::{Kwargs, Serde},
};
use serde::{Serialize, Serializer};
use serde_json::Value as Json;

use super::{Host, VALUE_BYTES, charge, from_json, size, variable};
use crate::{
    blocks, functions, map_entry, request_check,
    server::server,
    session::with,
    values::{self, Collections, EmittedValue},
};

/// No template can read this collection, so it is never sealed.
const REPORTS: &str = "@reports";

/// A report as the value of a collection.
struct StoredReport(Report);

/// Returns the reports of a finished render.
pub(crate) fn reports(collections: &Collections) -> Vec<Report> {
    let stored = collections.values(REPORTS).filter_map(|value| match value {
        EmittedValue::Native(value, _) => (&**value as &dyn Any).downcast_ref::<StoredReport>(),
        _ => None,
    });
    stored.map(|report| report.0.clone()).collect()
}

fn call(state: &mut State, function: &str, arguments: &[Value]) -> Result<(), Error> {
    variable(state, function).call(state, arguments).map(drop)
}

/// Returns the keyword arguments that `warn` and `fail` share.
fn notice_arguments(state: &State, notice: &Notice) -> Result<Vec<(&'static str, Value)>, Error> {
    charge(state, notice.message.len() + notice.hint.map_or(0, str::len))?;
    Ok(vec![
        ("reason", notice.reason.as_str().into()),
        ("hint", notice.hint.into()),
        ("field", notice.field.into()),
        ("detail", notice.detail.as_deref().into()),
        ("reference", Serde(notice.reference).into()),
    ])
}

fn declare_servers(state: &State, backend: &Backend) -> Result<(), Error> {
    for each in &backend.servers {
        let mut keywords = Vec::with_capacity(each.keywords.len());
        for (name, value) in &each.keywords {
            charge(state, name.len())?;
            keywords.push((name.as_str(), from_json(state, value)?));
        }
        server(
            state,
            &each.name,
            &each.address,
            &each.port.into(),
            Kwargs::from_iter(keywords),
        )?;
    }
    Ok(())
}

impl Outputs for Host<'_, '_, '_> {
    fn map_entries(&mut self, keys: &[(&str, String)], entries: &MapEntries) -> HostResult<()> {
        self.attempt(|state| {
            let key_bytes: usize = keys.iter().map(|(map, key)| map.len() + key.len()).sum();
            let backend_bytes: usize = entries.backends.iter().map(|name| VALUE_BYTES + name.len()).sum();
            charge(state, entries.value.len() + backend_bytes + key_bytes)?;
            map_entry::declare_all(state, keys, entries)
        })
    }

    fn backend(&mut self, backend: &Backend) -> HostResult<()> {
        self.print(|state| {
            charge(state, backend.lines.len())?;
            let keywords = Kwargs::from_iter([
                ("from", Value::from(backend.from)),
                ("mode", backend.mode.into()),
                ("balance", backend.balance.into()),
                ("hash_type", backend.hash_type.into()),
            ]);
            blocks::declare_backend(state, backend.name, &keywords, |state| {
                declare_servers(state, backend)?;
                Ok(backend.lines.to_owned())
            })
        })
    }

    fn status(&mut self, phase: &str, fields: &Json) -> HostResult<()> {
        self.attempt(|state| {
            let when = Kwargs::from_iter([("when", Value::from(phase))]);
            let arguments = [variable(state, "item"), from_json(state, fields)?, when.into()];
            call(state, "status", &arguments)
        })
    }

    fn resource(&mut self, manifest: &Json) -> HostResult<()> {
        self.attempt(|state| {
            let manifest = from_json(state, manifest)?;
            call(state, "resource", &[manifest])
        })
    }

    fn keep_resources(&mut self, snippet: &str) -> HostResult<()> {
        self.attempt(|state| {
            let item = variable(state, "item");
            call(state, "keep_resources", &[snippet.into(), item])
        })
    }

    fn accept(&mut self) -> HostResult<()> {
        self.attempt(|_| with(|session| session.records().declared.is_accepted = true))
    }

    fn warn(&mut self, notice: &Notice) -> HostResult<()> {
        self.attempt(|state| {
            let mut arguments = notice_arguments(state, notice)?;
            arguments.push(("severity", Serde(notice.severity).into()));
            if let Some((map, keys)) = &notice.while_entry {
                charge(state, keys.iter().map(|key| key.len()).sum())?;
                arguments.push((
                    "while_entry",
                    context! { map => *map, keys => keys.iter().copied().collect::<Value>() },
                ));
            }
            functions::warn(notice.message, Kwargs::from_iter(arguments)).map(drop)
        })
    }

    fn fail(&mut self, notice: &Notice) -> Aborted {
        let _ =
            self.attempt(|state| functions::fail(notice.message, Kwargs::from_iter(notice_arguments(state, notice)?)));
        Aborted
    }

    fn revoke_failure_snippet(&mut self) -> HostResult<()> {
        self.attempt(|state| {
            call(
                state,
                "on_failure",
                &[Kwargs::from_iter([("render", Value::from(()))]).into()],
            )
        })
    }

    fn report(&mut self, value: Box<dyn NativeValue>) -> HostResult<()> {
        self.look_up(|_| {
            let report = Report {
                object: with(|session| session.frame().object.clone())?,
                value: value.into(),
            };
            values::add(
                REPORTS,
                Box::default(),
                EmittedValue::Native(Arc::new(StoredReport(report)), 0),
            )
        })
    }

    fn request_check(&mut self, description: Json) -> HostResult<Result<DeclaredCheck, String>> {
        self.look_up(|state| {
            charge(state, size(&description))?;
            let checks = with(|session| session.request_checks.clone())?;
            request_check::declare_check(checks.as_deref(), description)
        })
    }

    fn granted_secrets(&mut self, plugin: &str) -> HostResult<Vec<String>> {
        self.look_up(|_| {
            let checks = with(|session| session.request_checks.clone())?;
            Ok(checks.map_or_default(|checks| checks.granted_secrets(plugin)))
        })
    }
}

// === impl StoredReport ===

impl PartialEq for StoredReport {
    fn eq(&self, other: &Self) -> bool {
        self.0.object == other.0.object && self.0.value.equals(&*other.0.value)
    }
}

impl Serialize for StoredReport {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.value.to_json().serialize(serializer)
    }
}
