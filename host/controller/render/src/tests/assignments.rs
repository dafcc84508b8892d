use super::fixture::{Fixture, text};
use crate::assignments::mark;

const NO_OBJECTS: &str = "things: []";

fn in_loop(statements: &str) -> String {
    [
        "{% set n = namespace(a=[1]) %}{% for i in range(50000) %}",
        statements,
        "{% endfor %}",
    ]
    .concat()
}

fn render_error(template: &str) -> String {
    Fixture::new(template, &[]).failure(NO_OBJECTS).remove(0)
}

fn render_output(template: &str) -> String {
    text(
        &Fixture::new(&["global\n# ", template, "\n"].concat(), &[]).render(NO_OBJECTS),
        "haproxy.cfg",
    )
}

#[test]
fn a_namespace_cannot_contain_itself() {
    for assignment in [
        "{% set n.a = n %}",
        "{%- set n.a = {'list': [n]} -%}",
        "{% set n.a = n.a + [n] %}",
        "{% set other, n.a = 1, n %}",
        "{% set m = namespace(inner=n) %}{% set n.a = m %}",
        "{% set m = namespace(inner=n) %}{% set m.inner.a = n %}",
    ] {
        for usage in ["{{ n }}", "{{ n | tojson }}", "{{ n == n.a }}", "{{ n | string }}"] {
            let error = render_error(&["{% set n = namespace(a=[]) %}\n", assignment, usage].concat());
            assert!(
                error.contains("main:2") && error.contains("cannot contain itself"),
                "{assignment}: {error}"
            );
        }
    }
}

#[test]
fn a_loop_cannot_nest_a_value_without_limit() {
    for value in [
        "[n.a]",
        "{'a': n.a}",
        "n.a, 1",
        "namespace(a=n.a)",
        "n.a + [n.a]",
        "[n.a, n.a]",
    ] {
        let error = render_error(&in_loop(&["{% set n.a = ", value, " %}"].concat()));
        assert!(error.contains("is limited to 64 levels"), "{value}: {error}");
    }
    let chain = "{% set last = n.a if i else namespace() %}{% set last.next = namespace() %}{% set n.a = last.next %}";
    assert!(render_error(&in_loop(chain)).contains("at most 16 nested namespaces"));
}

#[test]
fn any_number_of_namespaces_can_share_one() {
    assert!(
        render_output(&(in_loop("{% set own = namespace() %}{% set own.shared = n %}") + "done")).contains("# done")
    );
}

#[test]
fn a_loop_can_slice_a_list_any_number_of_times() {
    assert!(render_output(&(in_loop("{% set n.a = (n.a + [i])[1:] %}") + "{{ n.a[0] }}")).contains("# 49999"));
}

#[test]
fn assigned_values_keep_their_meaning() {
    let template = "{% set n = namespace(all=[]) %}{% set child = namespace(count=1) %}\
        {% set n.all = n.all + [child] %}{% set child.count = child.count + 2 * 3 %}\
        {% set n.text, n.absent = '%}', missing %}{% set n.groups = [{'k': 'g'}] | groupby('k') %}\
        {{ n.all[0].count }} {{ n.text | length }} {{ n.absent | default('unset') }} {{ n.groups[0].grouper }}";
    assert!(render_output(template).contains("# 7 2 unset g"));
}

#[test]
fn only_the_new_part_of_an_attribute_is_traversed() {
    assert_eq!(
        mark("{% set n.a = n.a + [f(']')] %}"),
        "{% set n.a = n.a + ([f(']')])|_assigned(n,) %}"
    );
    assert_eq!(
        mark("{% set n.a = n.a + b if c else d -%}"),
        "{% set n.a = (n.a + b if c else d)|_assigned(n,) -%}"
    );
    for unchanged in [
        "{% set a = n.b %}",
        "{% raw %}{% set n.a = 1 %}{% endraw %}",
        "{% set n.a %}a = 1{% endset %}",
    ] {
        assert_eq!(mark(unchanged), unchanged);
    }
}
