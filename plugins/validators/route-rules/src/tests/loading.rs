//! The errors that keep a rule from loading.

use super::*;

#[test]
fn a_typo_is_rejected_with_its_position() {
    for (expression, expected) in [
        ("route.host != '' &&", "line 1, column 2"),
        (
            "true ||\n  route.tls.requird",
            "line 2, column 13: unknown field `requird`; use one of certificate,",
        ),
        ("rout.public", "line 1, column 1: unknown variable `rout`"),
        (
            "route.action != 'foward'",
            "line 1, column 18: the value is never 'foward'",
        ),
        (
            "!('paht' in route.rewrites)",
            "line 1, column 4: the value is never 'paht'",
        ),
        (
            "route.match.type in ['exact', 'Prefix']",
            "line 1, column 32: the value is never 'Prefix'",
        ),
        (
            "route.host.startswith('a')",
            "line 1, column 12: unknown function `startswith`",
        ),
        (
            "route.backends.all(b, b.port != 22)",
            "line 1, column 33: a string cannot be compared with a number",
        ),
        (
            "route.backends.filter(b, true).all(b, b.prot == '')",
            "line 1, column 41: unknown field `prot`",
        ),
        ("route.host", "line 1, column 7: expected a Boolean"),
        ("route.host != null", "line 1, column 15: no field is null"),
        (
            "route.owner == hostOwner",
            "line 1, column 7: expected one of its fields",
        ),
        ("route['hots'] == ''", "line 1, column 1: expected one of its fields"),
        (
            "route.rewrites.contains('path')",
            "line 1, column 16: `contains` needs two strings",
        ),
        (
            "route.host.matches('(')",
            "line 1, column 12: `(` is not a regular expression",
        ),
    ] {
        let error = validator(json!({ "expression": expression })).err().unwrap_or_default();
        assert!(
            error.starts_with(&format!("rules[0] `test`: {expected}")),
            "{expression}: {error}"
        );
    }
    assert!(
        validator(json!({ "namespace": ["a"] }))
            .err()
            .unwrap()
            .contains("unknown field `namespace`")
    );
}

#[test]
fn a_rule_that_can_never_match_or_always_fails_is_rejected() {
    for (expression, expected) in [
        ("route.owner.labels[?'env'] != 'test'", ".orValue"),
        ("!(route.owner.labels[?'env'] in ['test'])", ".orValue"),
        ("'a' in route.owner.?labels", ".orValue"),
        ("route.?host.startsWith('a')", ".orValue"),
        ("route.tls.?valid", ".orValue"),
        ("route.?backends.all(backend, true)", ".orValue"),
        ("route.host.orValue('') == ''", "needs an optional value"),
        (
            "route.owner.labels[?'tier'].orValue('0') != 1",
            "a string cannot be compared with a number",
        ),
        (
            "route.owner.labels[?'tier'].orValue(0) != 1",
            "a string cannot be mixed with a number",
        ),
        ("route.host.lowerAscii() != 1", "cannot be compared"),
        ("route.host.indexOf('a') != '1'", "cannot be compared"),
        ("int(route.listener.port) != '80'", "cannot be compared"),
        ("ip(route.host) != '10.0.0.1'", "cannot be compared"),
        ("{'a': 'b'}[route.host] != 1", "cannot be compared"),
        ("route.listener.port in ['80', 443]", "cannot be mixed"),
        (
            "route.limits.rates.all(rate, rate.perSecond * 60 < 9)",
            "write 2 as 2.0",
        ),
        (
            "route.owner.kind != 'ingress' || size(route.limits.rates) > 0",
            "use 'Ingress'",
        ),
        ("route.owner.kind != 'Ingres'", "use 'Ingress'"),
        ("route.owner.kind != 'Ingresses'", "use 'Ingress'"),
        ("!(hostOwner.kind in ['Ingress', 'HTTPRotue'])", "use 'HTTPRoute'"),
        ("route.owner.?kind.orValue('') != 'gRPCRoute'", "use 'GRPCRoute'"),
        ("!sets.intersects(route.access.methods, ['pasword'])", "never 'pasword'"),
        ("!sets.contains(['jwt', 'odic'], route.access.methods)", "never 'odic'"),
        (
            "!['pasword'].exists(method, method in route.access.methods)",
            "never 'pasword'",
        ),
        ("route.access.methods != ['pasword']", "never 'pasword'"),
        ("route.?action.orValue('') != 'foward'", "never 'foward'"),
        ("route.options.satisfy != 'either'", "never 'either'"),
        ("route.options.jwtIsuer == ''", "did you mean `jwtIssuer`"),
        ("has(route.options.nothing)", "RoutePolicy"),
        ("route.tls.?requird.orValue(true)", "unknown field `requird`"),
        (
            "route.rewrites.reverse() == []",
            "`reverse` cannot be applied to a list",
        ),
        (
            "route.rewrites.indexOf('path') < 0",
            "`indexOf` cannot be applied to a list",
        ),
        ("route.host.lowerAscii(1) == ''", "cannot be applied"),
        ("route.host.isPublic()", "unknown function"),
        ("server.ssl", "unknown variable `server`"),
    ] {
        let error = validator(json!({ "expression": expression })).err().unwrap_or_default();
        assert!(error.contains(expected), "{expression}: {error}");
    }
}

#[test]
fn a_selector_that_can_never_match_is_rejected() {
    for pattern in ["*-prod", "a*b", "Shop", "shop-", "-a*", "a.b", "a, b", ""] {
        for field in ["namespaces", "excludedNamespaces"] {
            assert!(validator(json!({ field: [pattern] })).is_err(), "{field} {pattern}");
        }
    }
    assert!(validator(json!({ "excludedNamespaces": ["*"] })).is_err());
    assert!(validator(json!({ "namespaces": ["ab*"], "excludedNamespaces": ["a*"] })).is_err());
    assert!(validator(json!({ "namespaces": ["a-*", "1"], "excludedNamespaces": ["a-b*", "1"] })).is_ok());
}

#[test]
fn a_name_is_unique_and_can_be_read_from_a_message() {
    for name in ["", "a\nb", "a (rule b"] {
        assert!(validator(json!({ "name": name })).is_err(), "{name}");
    }

    let config = json!({
        "rules": [{ "name": "a", "expression": "true", "message": "m" }],
        "configRules": [{ "name": "a", "for": "binds", "expression": "true", "message": "m" }],
    });
    assert!(load(config).err().unwrap().starts_with("configRules[0] `a`"));
}
