//! Traces every line of real renders.

use haptic_model::{CONFIG_PATH, syntax};
use haptic_pipeline::redact::is_displayable;
use haptic_test_support::repository_path;

use super::{Fixture, assert_in_manifest};
use crate::{LineMatch, TemplateLine};

/// The calls that write lines.
const CALLS: [&str; 7] = [
    "backend(",
    "bind(",
    "crt_list_entry(",
    "map_entry(",
    "profile(",
    "server(",
    "service_servers(",
];

/// Renders the libraries for all kinds of routes, with an Ingress and an HTTPRoute that have policies.
fn with_all_libraries() -> Fixture {
    let read = |name| std::fs::read_to_string(repository_path(format!("tests/cases/golden/{name}.yaml"))).unwrap();
    Fixture::new(
        &read("base"),
        &["password", "httproute-filters"].map(read).join("---\n"),
    )
}

fn trace(fixture: &Fixture, file: &str, line: usize) -> LineMatch {
    fixture.explainer().lines(&format!("{file}:{line}")).matches.remove(0)
}

/// Returns whether a template line has or computes the first word of a rendered line, or calls a function that writes lines.
fn can_write(fixture: &Fixture, found: &LineMatch, origin: &TemplateLine) -> bool {
    let mut templates = fixture.renderer.templates();
    let (_, template) = templates
        .find(|(_, template)| *template.name == origin.template)
        .unwrap();
    let Some(index) = origin.line.checked_sub(1) else {
        // Only the translator has no lines.
        return template.source.contains("haptic:");
    };

    let source = template.source.lines().nth(index as usize).unwrap();
    let first_word = found.text.split_whitespace().next().unwrap();
    let computes_first_word = source.trim_start().starts_with("{{");
    source.contains(first_word) || computes_first_word || CALLS.iter().any(|call| source.contains(call))
}

#[test]
fn every_line_has_a_template_that_can_have_written_it() {
    let mut unexplained = Vec::new();
    for fixture in [Fixture::shop(), with_all_libraries()] {
        for file in fixture.rendered.files.values().filter(|file| is_displayable(file)) {
            let content = String::from_utf8_lossy(&file.content);
            for (number, _) in (1..).zip(content.lines()).filter(|(_, text)| !text.trim().is_empty()) {
                let found = trace(&fixture, file.path.as_str(), number);
                let templates = &found.author.templates;
                if templates.is_empty() || !templates.iter().all(|origin| can_write(&fixture, &found, origin)) {
                    unexplained.push(found.to_string());
                }
            }
        }
    }
    assert!(unexplained.is_empty(), "{}", unexplained.join("\n"));
}

#[test]
fn a_header_is_in_its_own_section() {
    let fixture = Fixture::shop();
    let config = fixture.config();
    let lines = (1..).zip(config.lines());
    for (number, header) in lines.filter(|(_, text)| syntax::is_section(syntax::keyword(text))) {
        assert_eq!(trace(&fixture, CONFIG_PATH, number).section.as_deref(), Some(header));
    }
}

#[test]
fn a_line_that_a_function_writes_leads_to_its_call() {
    let fixture = with_all_libraries();
    for (text, lines_below, call) in [
        ("bind :8080", 0, r#"bind("http""#),
        ("frontend http from", 1, r#"bind("http""#),
        ("bind :8443", 0, r#"bind("https""#),
        ("name routes:shop/edge:8000", 0, "bind(frontend"),
        ("needed for a TCPRoute", 0, "a TCPRoute"),
        ("needed for a TCPRoute", 1, "a TCPRoute"),
        ("backend shop_existing_app_80", 0, "haptic:ingress"),
        ("backend haptic-default from", 0, "backend haptic-default"),
    ] {
        let found = trace(&fixture, CONFIG_PATH, fixture.find_line(text) + lines_below);
        assert!(!found.author.templates.is_empty(), "{found}");
        for template in &found.author.templates {
            assert_in_manifest(template, call);
        }
    }
}
