//! Macros that return values.

use super::fixture::{Fixture, text};

fn render(main: &str) -> String {
    text(&Fixture::new(main, &[]).render("{}"), "haproxy.cfg")
}

#[test]
fn nested_macros_keep_their_own_results() {
    let main = "{% macro pair(a, b=0) %}{{ returns({'sum': a + b}) }}{% endmacro %}\
        {% macro outer() %}{{ returns([result_of(pair, 1, b=2).sum]) }}{% set _ = result_of(pair, 7) %}{% endmacro %}\
        global\n  maxconn {{ result_of(outer)[0] * 2 }}\n";
    assert!(render(main).contains("maxconn 6\n"));
}

#[test]
fn a_macro_whose_part_fails_returns_none() {
    let main = "{% macro inner() %}{{ returns(1) }}{{ fail('no') }}{% endmacro %}\
        {% macro outer() %}{% call try_part() %}{{ returns(result_of(inner)) }}{% endcall %}{% endmacro %}\
        global\n  description {{ result_of(outer) is none }}\n";
    assert!(render(main).contains("description true\n"));
}

#[test]
fn neither_text_nor_a_value_is_lost_silently() {
    for main in ["{% macro m() %}text{% endmacro %}{% set _ = result_of(m) %}", "{{ returns(1) }}"] {
        assert!(Fixture::new(main, &[]).failure("{}")[0].contains("result_of"), "{main}");
    }
}

#[test]
fn select_keys_skips_names_that_the_map_lacks() {
    let main = "global\n  description {{ {'a': 1, 'b': 2} | select_keys(['b', 'c', 'b']) == {'b': 2} }}\n";
    assert!(render(main).contains("description true\n"));
}
