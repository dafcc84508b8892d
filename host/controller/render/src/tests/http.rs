//! `http.fetch`: tracked reads, missing content and credentials.

use std::sync::Arc;

use haptic_model::{FindingCode, Rendered, Severity};
use haptic_store::{HttpAccess, HttpContent, HttpContents, HttpEntry, HttpRequest, UrlPolicy};

use crate::{
    Inputs, Memo, Renderer,
    tests::fixture::{Fixture, findings, text},
};

const THINGS: &str = "things: [{metadata: {name: a, namespace: n}}, {metadata: {name: b, namespace: n}}]";

struct AllowTestDomain;

impl UrlPolicy for AllowTestDomain {
    fn check(&self, url: &str) -> Result<(), String> {
        if url.starts_with("https://a.test/") {
            Ok(())
        } else {
            Err("it is elsewhere".to_owned())
        }
    }
}

struct Harness {
    renderer: Renderer,
    inputs: Inputs,
    contents: HttpContents,
    memo: Memo,
}

impl Harness {
    fn new(main: &str, unit: &str) -> Self {
        let each = "{{ render_each('unit', resources.things.list()) }}";
        let main = format!("global\n{main}\n{{{{ hook('units') }}}}");
        let fixture = Fixture::new(&main, &[("units/all", each), ("unit", unit)]);
        let contents = HttpContents::new(HttpAccess::Network(Arc::new(AllowTestDomain)));
        Self {
            renderer: fixture.renderer(),
            inputs: fixture.inputs(THINGS),
            contents,
            memo: Memo::default(),
        }
    }

    fn render(&mut self) -> Rendered {
        self.inputs.snapshot = Arc::new(self.inputs.snapshot.with_http(self.contents.clone()));
        self.renderer.render(&self.inputs, &mut self.memo).unwrap()
    }

    fn set(&mut self, url: &str, text: Option<&str>, error: Option<&str>) {
        let content = text.map(|text| HttpContent {
            text: text.into(),
            ..HttpContent::default()
        });
        let request = Arc::new(HttpRequest::new(url.to_owned(), [].into()));
        self.contents.insert(HttpEntry {
            content,
            error: error.map(Arc::from),
            ..HttpEntry::pending(request)
        });
    }
}

fn codes(rendered: &Rendered) -> Vec<(Severity, FindingCode)> {
    rendered
        .findings
        .iter()
        .map(|finding| (finding.severity, finding.code))
        .collect()
}

#[test]
fn only_the_readers_of_a_changed_url_render_again() {
    let mut harness = Harness::new(
        "",
        "description {{ http.fetch('https://a.test/' ~ item.metadata.name) }}\n",
    );
    assert_eq!(
        codes(&harness.render()),
        [(Severity::Error, FindingCode::FetchPending); 2]
    );
    // The cached units do not repeat their calls.
    harness.render();
    assert_eq!(harness.memo.take_missing_http().len(), 2);

    harness.set("https://a.test/a", Some("one"), None);
    harness.set("https://a.test/b", Some("two"), None);
    assert_eq!(codes(&harness.render()), []);
    harness.set("https://a.test/a", Some("one"), None);
    harness.set("https://a.test/b", Some("two words"), None);
    let config = text(&harness.render(), "haproxy.cfg");
    assert_eq!(harness.memo.hits_and_misses().1, 1);
    assert!(
        config.contains("description one\n") && config.contains("description two\\ words\n"),
        "{config}"
    );

    harness.set("https://a.test/b", Some("x\nbackend injected"), None);
    assert_eq!(codes(&harness.render()), [(Severity::Error, FindingCode::UnsafeValue)]);
}

#[test]
fn a_failure_is_a_warning_with_earlier_content_or_without_critical() {
    let unit = "description x{{ http.fetch('https://a.test/' ~ item.metadata.name, critical=item.metadata.name == 'a') \
                | length }}\n";
    let mut harness = Harness::new("", unit);
    harness.set("https://a.test/a", None, Some("down"));
    harness.set("https://a.test/b", None, Some("down"));
    let rendered = harness.render();
    let failed = FindingCode::FetchFailed;
    assert_eq!(
        codes(&rendered),
        [(Severity::Warning, failed), (Severity::Error, failed)]
    );
    assert_eq!(text(&rendered, "haproxy.cfg").matches("description x").count(), 1);

    harness.set("https://a.test/a", Some("old"), Some("down"));
    let rendered = harness.render();
    assert_eq!(codes(&rendered), [(Severity::Warning, failed); 2]);
    assert!(text(&rendered, "haproxy.cfg").contains("description x3"));
}

#[test]
fn urls_of_cached_units_and_of_the_main_template_count_as_read() {
    let mut harness = Harness::new(
        "# {{ http.fetch('https://a.test/main') }}",
        "# {{ http.fetch('https://a.test/unit') }}\n",
    );
    for name in ["main", "unit", "unread"] {
        harness.set(&format!("https://a.test/{name}"), Some("x"), None);
    }
    harness.render();
    harness.render();
    let (contents, unread) = harness.memo.unread_http().unwrap();
    let urls: Vec<_> = unread
        .iter()
        .map(|key| contents.get(key).unwrap().request.url())
        .collect();
    assert_eq!(urls, ["https://a.test/unread"]);
}

#[test]
fn credentials_identify_a_request_and_are_never_quoted() {
    let mut harness = Harness::new(
        "",
        "{{ http.fetch('https://a.test/?key=secret', token='secret-' ~ item.metadata.name) }}",
    );
    let rendered = harness.render();
    let missing = harness.memo.take_missing_http();
    assert_eq!(missing.len(), 2);
    assert!(!format!("{missing:?} {:?}", rendered.findings).contains("secret"));

    for arguments in [
        "'https://user:secret@a.test/'",
        "'https://b.test/?secret'",
        "'https://a.test/', token=none",
        "'https://a.test/', token=item.absent",
        "'https://a.test/', token='secret\\r\\nx: y'",
        "'https://a.test/', token='secret', headers={'Authorization': 'secret'}",
        "'https://a.test/', headers={'Host': 'secret'}",
        "'https://a.test/', headers={'a secret': 'x'}",
    ] {
        let mut harness = Harness::new("", &format!("{{{{ http.fetch({arguments}, critical=false) }}}}"));
        let rendered = harness.render();
        assert_eq!(
            codes(&rendered),
            [(Severity::Error, FindingCode::InvalidValue); 2],
            "{arguments}"
        );
        assert!(!findings(&rendered).concat().contains("secret"), "{arguments}");
        assert!(harness.memo.take_missing_http().is_empty(), "{arguments}");
    }
}
