//! A tag after text keeps its line break, and only a line that has nothing but tags disappears.

use super::fixture::{Fixture, text};
use crate::{KeptBreak, LineBreaks, NextLine, kept_line_breaks};

fn render(source: &str, line_breaks: LineBreaks) -> String {
    let snippets = [("word", "word"), ("line", "line\n")];
    let mut fixture = Fixture::new("", &snippets).file("out", source);
    fixture.set.line_breaks = line_breaks;
    text(&fixture.render(""), "general/out")
}

#[test]
fn no_tag_joins_two_lines_without_a_marker() {
    for (source, expected) in [
        ("a{% if true %} b{% endif %}\nc\n", "a b\nc\n"),
        ("a{% if false %} b{% endif %}\nc\n", "a\nc\n"),
        ("a {# note #}\nb\n", "a \nb\n"),
        ("a{% if true %} b{% endif %}\r\nc\r\n", "a b\r\nc\r\n"),
        ("{% if true %}a{% endif %}\nb\n", "a\nb\n"),
        ("{{ 'a' }}{% set x = 1 %}\nb\n", "a\nb\n"),
        ("a{% if false %}\nb\n{% endif %}\nc\n", "a\nc\n"),
        ("{% if true %}a{% else %}\nb\n{% endif %}\nc\n", "a\nc\n"),
        ("a\n{%- for x in [1, 2] %} {{ x }}\n{%- endfor %}\nb\n", "a 1 2\nb\n"),
        ("a\n{%- if true %}\nb\n{%- endif %}\nc\n", "a\nb\nc\n"),
        ("{% for x in [1, 2] %}\n{{ x }}{% endfor %}\nb\n", "\n1\n2\nb\n"),
        ("{% for x in [] %}\nx\n{% else %}a{% endfor %}\nb\n", "a\nb\n"),
        ("{% raw %}{{ a }}{% endraw %}\nb\n", "{{ a }}\nb\n"),
        ("{% include 'word' %}\nb\n", "word\nb\n"),
    ] {
        assert_eq!(render(source, LineBreaks::Kept), expected, "{source:?}");
    }
}

#[test]
fn a_line_of_tags_disappears_and_markers_keep_their_meaning() {
    for (source, expected) in [
        ("  {% if true %}\n  a\n  {% endif %}\nb\n", "  a\nb\n"),
        ("{# note #}\n{% set x = 1 %}{% set y = 2 %}\na\n", "a\n"),
        ("{% set x %}a{% endset %}\n{{ x }}\n", "a\n"),
        ("{% macro m() %}a{% endmacro %}\n{{ m() }}\n", "a\n"),
        ("{% include 'line' %}\nb\n", "line\nb\n"),
        ("a{% if true %} b{% endif -%}\n  c\n", "a bc\n"),
        ("{% if true +%}\na\n{% endif %}\n", "\na\n"),
    ] {
        for line_breaks in [LineBreaks::Kept, LineBreaks::Dropped] {
            assert_eq!(render(source, line_breaks), expected, "{source:?}");
        }
    }
}

#[test]
fn a_joined_line_of_release_0_6_is_listed_and_can_keep_its_meaning() {
    let source = "first\n  bind :80{% if true %} ssl{% endif %}\n  alpn h2\n";

    assert_eq!(render(source, LineBreaks::Dropped), "first\n  bind :80 ssl  alpn h2\n");
    let expected = KeptBreak {
        line: 2,
        text: "bind :80{% if true %} ssl{% endif %}".to_owned(),
        next: NextLine::Text,
    };
    assert_eq!(kept_line_breaks(source, &|_| None), [expected]);
}
