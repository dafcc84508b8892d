//! Compares the filters, tests, functions and methods with those of the same name in Jinja and Ansible.

use serde_json::Value;

use super::fixture::{Fixture, findings, text};
use crate::Memo;

#[test]
fn shared_names_return_the_results_of_jinja_and_ansible() {
    assert_results(SAME);
}

#[test]
fn documented_differences_return_their_own_results() {
    assert_results(DIFFERENT);
}

#[test]
fn unsupported_uses_fail() {
    for &(expression, reason) in FAILING {
        let message = evaluate(expression).expect_err(expression);
        assert!(message.contains(reason), "{expression}: {message}");
    }
}

#[test]
fn every_shared_filter_and_test_has_a_row() {
    for (kind, names, operator) in [("filter", FILTER_NAMES, r"\|"), ("test", TEST_NAMES, "is")] {
        let shared = evaluate(&format!("'{names}' | split | select('{kind}') | list")).unwrap();
        let shared: Vec<String> = serde_json::from_value(shared).unwrap();
        assert!(!shared.is_empty(), "no {kind} is shared");

        for name in shared {
            let usage = regex::Regex::new(&format!(r"{operator} {name}\b|(map|select)\('{name}'")).unwrap();
            let has_row = SAME.iter().chain(DIFFERENT).any(|row| usage.is_match(row.0));
            assert!(has_row, "add a row for the {kind} `{name}`");
        }
    }
}

fn assert_results(rows: &[(&str, &str)]) {
    for &(expression, expected) in rows {
        let expected: Value = serde_json::from_str(expected).unwrap();
        assert_eq!(evaluate(expression), Ok(expected), "{expression}");
    }
}

/// Returns the value of an expression, or the findings of its render.
fn evaluate(expression: &str) -> Result<Value, String> {
    let fixture = Fixture::new("global\n", &[]).file("out", &format!("{{{{ ({expression}) | tojson }}}}"));
    let result = fixture.renderer().render(&fixture.inputs("{}"), &mut Memo::default());

    let messages: Vec<String> = match result {
        Ok(rendered) if rendered.findings.is_empty() => {
            return Ok(serde_json::from_str(&text(&rendered, "general/out")).unwrap());
        }
        Ok(rendered) => findings(&rendered),
        Err(error) => error.findings.iter().map(ToString::to_string).collect(),
    };
    Err(messages.join("\n"))
}

/// Expressions with their results as JSON, recorded from Jinja 3.1.6 with the filters of ansible-core 2.22.1.
const SAME: &[(&str, &str)] = &[
    ("-3 | abs", "3"),
    ("-1.5 | abs", "1.5"),
    ("[1, 2, 3] | batch(2) | list", "[[1, 2], [3]]"),
    ("[1, 2, 3] | batch(2, 0) | list", "[[1, 2], [3, 0]]"),
    ("[1, 2, 3] | slice(2) | list", "[[1, 2], [3]]"),
    ("[1, 2, 3] | slice(2, 0) | list", "[[1, 2], [3, 0]]"),
    (
        "['yes', 'On', '1', 1, 'false', 'no', '', 0, none] | map('bool') | list",
        "[true, true, true, true, false, false, false, false, false]",
    ),
    ("'hELLO wORLD' | capitalize", r#""Hello world""#),
    ("'aü' | count", "2"),
    ("{'a': 1} | length", "1"),
    ("missing | d('x')", r#""x""#),
    ("none | default('x')", "null"),
    ("'' | default('x', true)", r#""x""#),
    ("missing | default", r#""""#),
    ("{'B': 1, 'a': 2} | dictsort", r#"[["a", 2], ["B", 1]]"#),
    (
        "{'B': 1, 'a': 2} | dictsort(case_sensitive=true)",
        r#"[["B", 1], ["a", 2]]"#,
    ),
    (
        "{'b': 1, 'a': 2} | dictsort(by='value', reverse=true)",
        r#"[["a", 2], ["b", 1]]"#,
    ),
    ("[] | first | default('unset')", r#""unset""#),
    ("'abc' | first", r#""a""#),
    ("'abc' | last", r#""c""#),
    ("[] | last | default('unset')", r#""unset""#),
    (
        "['1.5', 2, none, '1e3'] | map('float') | list",
        "[1.5, 2.0, 0.0, 1000.0]",
    ),
    ("' 1.5 ' | float", "1.5"),
    ("' 1.5 ' | float(0)", "1.5"),
    ("'x' | float(2.5)", "2.5"),
    (
        "['42', '-7', '010', '4.9', 4.9, true, none] | map('int') | list",
        "[42, -7, 10, 4, 4, 1, 0]",
    ),
    (r"' 42\n' | int", "42"),
    (r"' 42\n' | int(0)", "42"),
    ("'1_000' | int(0)", "1000"),
    ("'' | int(5)", "5"),
    ("'10s' | int(default=5)", "5"),
    ("'inf' | int(5)", "5"),
    ("'nan' | int(5)", "5"),
    ("'ff' | int(base=16)", "255"),
    ("'12e45678' | int(base=16)", "316954232"),
    ("'0x1f' | int(0, 16)", "31"),
    ("['x', '2'] | map('int', default=7) | list", "[7, 2]"),
    ("['a b'] | map('replace', ' ', '-') | list", r#"["a-b"]"#),
    ("['a a'] | map('replace', 'a', 'b', count=1) | list", r#"["b a"]"#),
    ("[[2, 1, 3]] | map('sort', reverse=true) | list", "[[3, 2, 1]]"),
    ("[{'a': 1}, {}] | map(attribute='a', default=0) | list", "[1, 0]"),
    ("[{'a': {'b': 1}}] | map(attribute='a.b') | list", "[1]"),
    ("none | map('upper') | list", "[]"),
    (
        "'%s:%05d %.2f %x' | format('a', 42, 1.005, 255)",
        r#""a:00042 1.00 ff""#,
    ),
    ("'%(a)s' | format(a=1)", r#""1""#),
    ("'%s %s' | format(true, none)", r#""True None""#),
    ("'%s' | format(['a'])", r#""['a']""#),
    (
        "[{'k': 'b'}, {'k': 'A'}, {'k': 'a'}] | groupby('k') | map('first') | list",
        r#"["A", "b"]"#,
    ),
    (
        "[{'k': 'b'}, {}] | groupby('k', default='z') | map('first') | list",
        r#"["b", "z"]"#,
    ),
    (r"'a\n\nb' | indent", r#""a\n\n    b""#),
    (r"'a\nb\n' | indent(2)", r#""a\n  b\n""#),
    (r"'a\nb\n\n' | indent(2)", r#""a\n  b\n\n""#),
    (r"'a\nb\n' | indent(2, true, true)", r#""  a\n  b\n  ""#),
    (r"'a\n\nb' | indent(width=1, first=true, blank=true)", r#"" a\n \n b""#),
    (r"'\na' | indent(2, true)", r#""  \n  a""#),
    ("'' | indent(2, true)", r#""  ""#),
    ("{'a': 1} | items | list", r#"[["a", 1]]"#),
    ("[1, 'a', 1.0] | join(',')", r#""1,a,1.0""#),
    ("[true, none] | join(',')", r#""True,None""#),
    ("[{'a': 1}, {'a': 2}] | join('-', attribute='a')", r#""1-2""#),
    ("'ab' | list", r#"["a", "b"]"#),
    ("'ÄB' | lower", r#""äb""#),
    ("'straße' | upper", r#""STRASSE""#),
    ("true | lower", r#""true""#),
    ("none | upper", r#""NONE""#),
    ("['a', 'B'] | max", r#""B""#),
    ("['a', 'B'] | min(case_sensitive=true)", r#""B""#),
    ("['10', '9'] | max", r#""9""#),
    ("[{'a': 1}, {'a': 2}] | max(attribute='a')", r#"{"a": 2}"#),
    ("[] | min | default('unset')", r#""unset""#),
    ("'a' | pprint", r#""'a'""#),
    ("[0, 1, '', 'a', none] | select | list", r#"[1, "a"]"#),
    ("[1, 2, 3] | reject('odd') | list", "[2]"),
    ("[1, 2, 3] | select('>', 1) | list", "[2, 3]"),
    ("[1, 2, 3] | select('>=', 2) | select('<=', 2) | list", "[2]"),
    (
        "[1, 2, 3] | select('<', 3) | select('!=', 1) | select('==', 2) | list",
        "[2]",
    ),
    ("[{'a': 1}, {}] | selectattr('a', 'defined') | list", r#"[{"a": 1}]"#),
    (
        "[{'a': 1}, {'a': 2}] | rejectattr('a', 'in', [1]) | list",
        r#"[{"a": 2}]"#,
    ),
    ("'aaa' | replace('a', 'b', 2)", r#""bba""#),
    ("'aaa' | replace('a', 'b', count=1)", r#""baa""#),
    ("101 | replace(1, 2)", r#""202""#),
    ("'abc' | reverse", r#""cba""#),
    ("[1, 2] | reverse | list", "[2, 1]"),
    ("[0.5, 1.5, 2.5, 3] | map('round') | list", "[0.0, 2.0, 2.0, 3]"),
    ("2.675 | round(2)", "2.67"),
    ("2.11 | round(1, 'ceil')", "2.2"),
    ("2.9 | round(method='floor')", "2.0"),
    ("1250 | round(-2)", "1200"),
    ("['b', 'A', 'a', 'B'] | sort", r#"["A", "a", "b", "B"]"#),
    ("['b', 'A', 'a', 'B'] | sort(reverse=true)", r#"["b", "B", "A", "a"]"#),
    (
        "['b', 'A', 'a', 'B'] | sort(case_sensitive=true)",
        r#"["A", "B", "a", "b"]"#,
    ),
    (
        "[{'a': 1, 'b': 2}, {'a': 1, 'b': 1}] | sort(attribute='a,b')",
        r#"[{"a": 1, "b": 1}, {"a": 1, "b": 2}]"#,
    ),
    ("[['B', 1], ['a', 2]] | sort", r#"[["B", 1], ["a", 2]]"#),
    ("' a  b ' | split", r#"["a", "b"]"#),
    ("'a,,b' | split(',')", r#"["a", "", "b"]"#),
    ("'a,b,c' | split(',', 1)", r#"["a", "b,c"]"#),
    ("'' | split(',')", r#"[""]"#),
    ("' a b c ' | split(none, 1)", r#"["a", "b c "]"#),
    ("['a', 1, {'b': none}] | string", r#""['a', 1, {'b': None}]""#),
    ("[1, 2.5] | sum", "3.5"),
    ("[{'a': 1}, {'a': 2}] | sum(attribute='a', start=10)", "13"),
    ("[[1], [2]] | sum(start=[])", "[1, 2]"),
    (r#""x-real_ip it's a.b" | title"#, r#""X-Real_ip It's A.b""#),
    (
        r#"{'b': [1, none], 'a': "<'&>"} | tojson"#,
        r#""{\"a\": \"\\u003c\\u0027\\u0026\\u003e\", \"b\": [1, null]}""#,
    ),
    ("{'a': [1]} | tojson(indent=2)", r#""{\n  \"a\": [\n    1\n  ]\n}""#),
    (r"' a\n' | trim", r#""a""#),
    ("'/a/' | trim('/')", r#""a""#),
    ("['a', 'A', 'b', 'a'] | unique | list", r#"["a", "b"]"#),
    ("['a', 'A'] | unique(case_sensitive=true) | list", r#"["a", "A"]"#),
    (
        "[{'a': 1}, {'a': 1, 'b': 2}] | unique(attribute='a') | list",
        r#"[{"a": 1}]"#,
    ),
    ("[1, 2, 3] | zip(['a', 'b']) | list", r#"[[1, "a"], [2, "b"]]"#),
    ("'aü' | b64encode", r#""YcO8""#),
    ("'YcO8' | b64decode", r#""aü""#),
    (r"'YQ==\n' | b64decode", r#""a""#),
    ("['/a/b.c', 'a/', 'a'] | map('basename') | list", r#"["b.c", "", "a"]"#),
    ("'abc' | md5", r#""900150983cd24fb0d6963f7d28e17f72""#),
    ("'abc' | sha1", r#""a9993e364706816aba3e25717850c26c9cd0d89d""#),
    ("'a.b' | regex_escape", r#""a\\.b""#),
    ("'a-b/c' | regex_escape", r#""a\\-b/c""#),
    ("'a.b' | regex_replace('a.b' | regex_escape, 'x')", r#""x""#),
    ("'a.b' | regex_search('^' ~ ('a.b' | regex_escape))", r#""a.b""#),
    ("'50%.' | regex_search('50%.' | regex_escape)", r#""50%.""#),
    ("'v1.22' | regex_search('[0-9]+')", r#""1""#),
    ("'v1.22' | regex_search('v([0-9]+)')", r#""v1""#),
    ("'v1.22' | regex_search('v(?:[0-9]+)')", r#""v1""#),
    (r"'v1.22' | regex_search('v([0-9]+)', '\\1')", r#"["1"]"#),
    (
        r"'v1.22' | regex_search('([0-9]+)[.](?P<minor>[0-9]+)', '\\g<minor>', '\\1')",
        r#"["22", "1"]"#,
    ),
    (r"'b' | regex_search('(a)?b', '\\1')", "[null]"),
    ("'a' | regex_search('b')", "null"),
    (r"'a' | regex_search('b(c)', '\\1')", "null"),
    ("'a1b22' | regex_findall('[0-9]+')", r#"["1", "22"]"#),
    ("'a=1 b=2' | regex_findall('([a-z])=[0-9]')", r#"["a", "b"]"#),
    (
        "'a=1 b=2' | regex_findall('([a-z])=([0-9])')",
        r#"[["a", "1"], ["b", "2"]]"#,
    ),
    ("'ab b' | regex_findall('(a)?b')", r#"["a", ""]"#),
    (
        "'a=1 b' | regex_findall('([a-z])(=[0-9])?')",
        r#"[["a", "=1"], ["b", ""]]"#,
    ),
    (
        r"'dc=one' | regex_replace('(.*)=(.*)', 'tag_\\1=\\2')",
        r#""tag_dc=one""#,
    ),
    (r"'a' | regex_replace('(?P<x>a)', '\\g<x>b')", r#""ab""#),
    (r"'a' | regex_replace('^(.*)$', 'x\\1')", r#""xa""#),
    (r"'a.b' | regex_replace('[.]', '\\\\.')", r#""a\\.b""#),
    (r"'a,b' | regex_replace(',', '\\n')", r#""a\nb""#),
    ("range(3) | list", "[0, 1, 2]"),
    ("range(5, 0, -2) | list", "[5, 3, 1]"),
    ("dict(a=1)", r#"{"a": 1}"#),
    ("dict({'a': 1}, b=2)", r#"{"a": 1, "b": 2}"#),
    ("namespace(a=1).a", "1"),
    ("[true is boolean, 1 is boolean]", "[true, false]"),
    (
        "[none is defined, missing is defined, missing is undefined]",
        "[true, false, true]",
    ),
    ("[6 is divisibleby(3), 7 is divisibleby(3)]", "[true, false]"),
    (
        "[1 is eq(1.0), '1' is equalto(1), 1 is ne(2), 1 is eq(true)]",
        "[true, false, true, true]",
    ),
    ("['a' is escaped]", "[false]"),
    (
        "[2 is even, 3 is odd, -1 is odd, 2.0 is even]",
        "[true, true, true, true]",
    ),
    (
        "[false is false, 0 is false, true is true, 1 is true]",
        "[true, false, true, false]",
    ),
    (
        "['upper' is filter, 'x' is filter, 'odd' is test, 'x' is test]",
        "[true, false, true, false]",
    ),
    (
        "[1.0 is float, 1 is float, 1 is integer, true is integer, '1' is integer]",
        "[true, false, true, false, false]",
    ),
    ("[1 is number, '1' is number, true is number]", "[true, false, true]"),
    (
        "[2 is ge(2), 2 is gt(2), 3 is greaterthan(2), 2 is le(2), 2 is lt(2), 1 is lessthan(2)]",
        "[true, false, true, true, false, true]",
    ),
    (
        "['a' is in('ab'), 'a' is in({'a': 1}), 1 is in([2])]",
        "[true, true, false]",
    ),
    (
        "['a' is iterable, {} is iterable, 1 is iterable]",
        "[true, true, false]",
    ),
    ("none is iterable", "false"),
    ("['a1' is lower, '1' is lower, 'A' is upper]", "[true, false, true]"),
    (
        "[{} is mapping, [] is mapping, none is none, '' is none, 'a' is string, 1 is string]",
        "[true, false, true, false, true, false]",
    ),
    ("[false is sameas(false), 0 is sameas(false)]", "[true, false]"),
    (
        "[[] is sequence, 1 is sequence, none is sequence]",
        "[true, false, false]",
    ),
    ("'a' is sequence", "true"),
    ("{} is sequence", "true"),
    ("range(2) is sequence", "true"),
    ("[1, 2][1:] is sequence", "true"),
    ("([1] + [2]) is sequence", "true"),
    ("'aB c'.capitalize()", r#""Ab c""#),
    ("['aaa'.count('aa'), [1, 1].count(1)]", "[1, 2]"),
    ("['ab'.startswith(('x', 'a')), 'ab'.endswith('b')]", "[true, true]"),
    ("['üab'.find('b'), 'aba'.rfind('a'), 'a'.find('x')]", "[2, 2, -1]"),
    ("'{}:{:>3} {x}'.format('a', 1, x=2.5)", r#""a:  1 2.5""#),
    ("'{}'.format(true)", r#""True""#),
    (
        "['a1'.isalnum(), 'a1'.isalpha(), 'ü'.isascii(), '-1'.isdigit(), ''.isdigit(), '12'.isnumeric()]",
        "[true, false, false, false, false, true]",
    ),
    ("['a1'.islower(), 'A'.isupper(), ' '.isspace()]", "[true, true, true]"),
    ("'-'.join(['a', 'b'])", r#""a-b""#),
    ("['aB'.lower(), 'aB'.upper()]", r#"["ab", "AB"]"#),
    (
        "[' a '.strip(), 'xax'.lstrip('x'), 'xax'.rstrip('x')]",
        r#"["a", "ax", "xa"]"#,
    ),
    (
        "['a=b=c'.partition('='), 'a=b=c'.rpartition('='), 'a'.rpartition('=')]",
        r#"[["a", "=", "b=c"], ["a=b", "=", "c"], ["", "", "a"]]"#,
    ),
    ("['aab'.removeprefix('a'), 'abb'.removesuffix('b')]", r#"["ab", "ab"]"#),
    ("'aaa'.replace('a', 'b', 2)", r#""bba""#),
    (
        "['a,b,c'.split(',', 1), ' a b'.split()]",
        r#"[["a", "b,c"], ["a", "b"]]"#,
    ),
    (r"'a\r\nb\n'.splitlines()", r#"["a", "b"]"#),
    (r#""x-real_ip it's a.b 1st".title()"#, r#""X-Real_Ip It'S A.B 1St""#),
    (
        "[{'a': 1}.get('a'), {'a': 1}.get('b'), {'a': none}.get('a', 2), {}.get('a', 2)]",
        "[1, null, null, 2]",
    ),
    (
        "[{'a': 1}.items() | list, {'a': 1}.keys() | list, {'a': 1}.values() | list]",
        r#"[[["a", 1]], ["a"], [1]]"#,
    ),
];

/// Expressions with haptic's results as JSON. `docs/haproxy/templates.md` and this crate's README list these differences.
const DIFFERENT: &[(&str, &str)] = &[
    ("{'b': 1, 'a': 2} | list", r#"["a", "b"]"#),
    ("3 | round(0, 'ceil') | string", r#""3""#),
    ("'10' > 50", "true"),
    ("['ä', 'Ö'] | sort", r#"["Ö", "ä"]"#),
    (r"'a\n' | regex_search('a$')", "null"),
    ("'a' | regex_replace('(a)', '$1')", r#""a""#),
    (r"'a' | regex_replace('(.*)', 'x\\1')", r#""xa""#),
    ("{'a': 1} | attr('a') | default('unset')", "1"),
    (r"'a\rb'.splitlines()", r#"["a\rb"]"#),
    ("'ü' | tojson", r#""\"ü\"""#),
    ("'5%' | regex_escape", r#""5\\x25""#),
];

/// Expressions with a part of their error message.
const FAILING: &[(&str, &str)] = &[
    ("'x' | int", "not a number"),
    ("'' | int", "not a number"),
    ("'nan' | int", "not a number"),
    ("'x' | float", "not a number"),
    ("'10' is gt(50)", "compared with a number"),
    ("['1', '20'] | select('>', 5) | list", "compared with a number"),
    ("'2' is even", "expects a number"),
    ("'3' is odd", "expects a number"),
    ("'6' is divisibleby(3)", "expects a number"),
    ("6 is divisibleby(0)", "zero"),
    (r"'a' | regex_search('(a)', '\\2')", "no group"),
    ("'a' | regex_search('(a)', 1)", "no group"),
    ("'A' | regex_search('a', ignorecase=true)", "too many arguments"),
    ("'A' | regex_findall('a', ignorecase=true)", "too many arguments"),
    ("'aa' | regex_replace('a', 'b', count=1)", "too many arguments"),
    ("'a' | b64encode(encoding='utf-16-le')", "too many arguments"),
    ("'' | default('x', boolean=true)", "keyword arguments"),
    ("[1, 2, 3] | batch(2, fill_with=0) | list", "keyword arguments"),
    ("['a'] | map('sort', revers=true) | list", "unknown keyword argument"),
    ("[1, 2] | sort(true)", "too many arguments"),
    ("12 | md5", "not a string"),
    ("'YQ' | b64decode", "not base64"),
    ("'abc' | hash('sha1')", "unknown filter"),
    ("'a' is match('a')", "unknown test"),
    ("'a' | indent(99999999999)", "out of fuel"),
];

/// The filters of Jinja, and the general and mathematical ones of Ansible.
const FILTER_NAMES: &str = "\
    abs attr b64decode b64encode basename batch bool capitalize center checksum combinations combine comment \
    commonpath count d default dict2items dictsort difference dirname e escape expanduser expandvars extract \
    fileglob filesizeformat first flatten float forceescape format from_json from_yaml from_yaml_all groupby hash \
    human_readable human_to_bytes indent int intersect items items2dict join last length list log lower mandatory \
    map mask_secrets max md5 min normpath password_hash path_join permutations pow pprint product quote random \
    realpath regex_escape regex_findall regex_replace regex_search register_secret reject rejectattr rekey_on_member \
    relpath replace reverse root round safe select selectattr sha1 shuffle slice sort split splitext strftime string \
    striptags subelements sum symmetric_difference ternary title to_datetime to_json to_nice_json to_nice_yaml \
    to_uuid to_yaml tojson trim truncate type_debug union unique upper urlencode urlize win_basename win_dirname \
    win_splitdrive wordcount wordwrap xmlattr zip zip_longest";

/// The tests of Jinja, and the general ones of Ansible.
const TEST_NAMES: &str = "\
    != < <= == > >= all any boolean callable change changed defined divisibleby eq equalto escaped even failed \
    failure false falsy filter finished float ge greaterthan gt in integer iterable le lessthan lower lt mapping \
    match ne none number odd reachable regex sameas search sequence skip skipped started string succeeded success \
    successful test timedout true truthy undefined unreachable upper vault_encrypted vaulted_file version \
    version_compare";
