//! The fuel that the filters of the bundled libraries cost.

use std::sync::Arc;

use haptic_model::traits::{FilterCall, FilterDeclaration, FilterError, FilterSession, TemplateFilters};

use super::fixture::Fixture;
use crate::{Memo, Renderer};

struct Constant;

impl TemplateFilters for Constant {
    fn declared(&self) -> Vec<FilterDeclaration> {
        let declare = |name: &str| FilterDeclaration {
            name: name.to_owned(),
            plugin: "test".into(),
            doc: String::new(),
        };
        vec![declare("haptic_one"), declare("one")]
    }

    fn session(&self) -> Box<dyn FilterSession> {
        Box::new(Self)
    }
}

impl FilterSession for Constant {
    fn call(&mut self, _: FilterCall<'_>) -> Result<String, FilterError> {
        Ok("1".to_owned())
    }
}

#[test]
fn many_large_calls_exhaust_a_unit_even_if_they_are_cached() {
    for (filter, calls, is_exhausted) in [("haptic_one", 50, false), ("haptic_one", 70, true), ("one", 70, false)] {
        let unit = format!(
            "{{% set text = 'x' * 1000000 %}}{{% for _ in range({calls}) if not text | {filter} %}}{{% endfor %}}"
        );
        let fixture = Fixture::new("global\n{{ render_each('unit', [1]) }}", &[("unit", &unit)]);
        let renderer = Renderer::compile(fixture.set.clone(), Arc::new(Constant)).unwrap();
        let findings = renderer
            .render(&fixture.inputs("{}"), &mut Memo::default())
            .unwrap()
            .findings;
        assert_eq!(
            findings.iter().any(|finding| finding.message.contains("out of fuel")),
            is_exhausted,
            "{filter} {calls}"
        );
    }
}
