#![allow(clippy::unwrap_used, reason = "tests")]

use std::{cell::Cell, sync::Arc};

use haptic_model::{BackendRecord, BindRecord};
use serde_json::Value;

use crate::{
    DeclaredEntry, EntryMatch, FoundEntry, ObjectReader, ROUTES, ReadError, RenderSource, RouteListSources,
    read_bounded,
};

const FRAGMENT_BYTES: usize = 1 << 20;
const BROKEN_LISTENER: &str = "broken";

/// A render that has a large fragment for every key, and in which the lookup of one listener panics.
#[derive(Default)]
struct FaultyRender {
    fragments_read: Cell<usize>,
}

impl RenderSource for FaultyRender {
    fn has_map(&self, _: &str) -> bool {
        true
    }

    fn has_entries(&self, _: &str) -> bool {
        true
    }

    fn entries(&self, map: &str, _: EntryMatch, text: &str) -> Vec<FoundEntry> {
        assert_ne!(text, BROKEN_LISTENER);
        if !text.starts_with('@') {
            return Vec::new();
        }

        self.fragments_read.set(self.fragments_read.get() + 1);
        vec![FoundEntry {
            map: map.to_owned(),
            line: 1,
            key: text.to_owned(),
            value: "a".repeat(FRAGMENT_BYTES),
        }]
    }

    fn backend(&self, _: &str) -> Option<Arc<BackendRecord>> {
        None
    }

    fn binds(&self) -> &[BindRecord] {
        &[]
    }

    fn config_contains(&self, _: &str) -> bool {
        false
    }

    fn setting(&self, _: &str) -> Value {
        Value::Null
    }

    fn field_by_object(&self, _: &str, _: &[&str]) -> Vec<(String, String)> {
        Vec::new()
    }
}

fn entry_on(listener: &str) -> DeclaredEntry {
    DeclaredEntry {
        map: ROUTES.to_owned(),
        key: format!("{listener}|shop.example|/"),
        value: "web|HTTPRoute/shop/web".to_owned(),
        number: 0,
        is_lost: false,
    }
}

#[test]
fn lookups_stop_and_the_result_is_discarded_when_the_budget_is_spent() {
    let source = FaultyRender::default();

    let result = read_bounded(&source, |render| {
        (0..1_000).filter_map(|_| render.entry(ROUTES, "@a")).count()
    });

    assert_eq!(result, Err(ReadError::OverBudget));
    assert!(source.fragments_read.get() <= 128);
}

#[test]
fn a_panic_fails_only_its_entry() {
    let source = FaultyRender::default();
    let sources = RouteListSources::read(&source).unwrap();
    let entries = [entry_on(BROKEN_LISTENER), entry_on("edge")];

    let reader = ObjectReader::new(&source, &sources.settings, &entries, None);

    assert_eq!(reader.read(&entries[0]), Err(ReadError::Panicked));
    assert_eq!(reader.read(&entries[1]).unwrap()[0].route.host, "shop.example");
}
