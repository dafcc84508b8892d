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
fn results_of_keeps_the_place_of_an_item_without_a_result() {
    let main = "{% macro odd(n) %}{% if n % 2 %}{{ returns(n) }}{% endif %}{% endmacro %}\
        global\n  description {{ results_of(odd, [1, 2, 3]) == [1, none, 3] }}\n";
    assert!(render(main).contains("description true\n"));
}

#[test]
fn neither_text_nor_a_value_is_lost_silently() {
    for main in [
        "{% macro m() %}text{% endmacro %}{% set _ = result_of(m) %}",
        "{{ returns(1) }}",
    ] {
        assert!(Fixture::new(main, &[]).failure("{}")[0].contains("result_of"), "{main}");
    }
}

#[test]
fn select_keys_skips_names_that_the_map_lacks() {
    let main = "global\n  description {{ select_keys({'a': 1, 'b': 2}, ['b', 'c', 'b']) == {'b': 2} }}\n";
    assert!(render(main).contains("description true\n"));
}
