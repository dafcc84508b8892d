//! Tries every native option as an annotation, a field of a RoutePolicy and a key of `default_annotations`.

mod installation;
mod outcome;

use std::collections::{BTreeMap, BTreeSet};

use route_options::OptionName;

use self::{installation::Installation, outcome::Outcome};

/// The texts of options, by the names of their keys without the prefix.
type Values = BTreeMap<String, String>;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Source {
    Annotation,
    Policy,
    Default,
}

/// The options of one section of `options/values.yaml`.
struct Group {
    name: String,
    valid: Values,
    invalid: Values,
}

#[test]
fn every_native_option_has_a_row() {
    let options = OptionName::ALL.iter().filter(|option| option.native_key().is_some());
    let declared: BTreeSet<_> = options.map(|option| option.key_name().to_owned()).collect();
    let listed: BTreeSet<_> = invalid_values().into_keys().collect();

    let differing: Vec<_> = declared.symmetric_difference(&listed).collect();
    assert!(
        differing.is_empty(),
        "add or remove these in options/values.yaml: {differing:?}"
    );
}

#[test]
fn a_valid_value_has_the_same_effect_from_every_source_or_gets_a_finding() {
    let mut installation = Installation::new();
    let mut problems = Vec::new();
    for group in groups() {
        installation.select_group(&group.name);
        let annotated = installation.render(Source::Annotation, &group.valid);
        // This group has no `auth-url` among its defaults, which closes the route.
        if !annotated.findings.is_empty() && group.name != "default-auth" {
            problems.push(format!("group {} is invalid: {:?}", group.name, annotated.findings));
            continue;
        }

        for key in ignored_keys(&mut installation, Source::Annotation, &group.valid, &annotated) {
            problems.push(format!("{key} has no effect as an annotation in group {}", group.name));
        }
        for source in [Source::Policy, Source::Default] {
            let problem = compare_with_annotations(&mut installation, source, group.valid.clone());
            problems.extend(problem.map(|problem| format!("group {} as {source:?}: {problem}", group.name)));
        }
    }

    assert!(problems.is_empty(), "\n{}", problems.join("\n"));
}

#[test]
fn an_invalid_value_gets_a_finding_and_blocks_the_same_routes_from_every_source() {
    let mut installation = Installation::new();
    let plain = installation.render(Source::Annotation, &Values::new());
    assert!(plain.is_served() && plain.findings.is_empty(), "{:?}", plain.findings);

    let invalid = invalid_values();
    let unrejected = unrejected_defaults(&mut installation, invalid.clone());
    let mut problems = Vec::new();
    for (key, text) in invalid {
        let values = Values::from([(key.clone(), text)]);
        let is_blocked = !installation.render(Source::Annotation, &values).is_served();

        let mut sources = vec![Source::Annotation, Source::Policy];
        if unrejected.contains_key(&key) {
            sources.push(Source::Default);
        }
        for source in sources {
            let outcome = installation.render(source, &values);
            if outcome.findings.is_empty() {
                problems.push(format!("{key} as {source:?} has no finding"));
            }
            if is_blocked && outcome.is_served() {
                problems.push(format!("{key} as {source:?} is served, but not as an annotation"));
            }
        }
    }

    assert!(problems.is_empty(), "\n{}", problems.join("\n"));
}

/// Returns how the source differs from annotations, apart from the options that one of its own findings names.
fn compare_with_annotations(installation: &mut Installation, source: Source, mut values: Values) -> Option<String> {
    loop {
        let annotated = installation.render(Source::Annotation, &values);
        let outcome = installation.render(source, &values);
        let difference = annotated.difference(&outcome)?;
        // This default also applies to the main Ingress, so the finding is all that can be compared.
        if source == Source::Default && outcome.names_annotation("canary") {
            return None;
        }

        let count = values.len();
        values.retain(|key, _| annotated.names(key) || !outcome.names(key));
        if values.len() == count {
            let ignored = ignored_keys(installation, source, &values, &outcome);
            let findings = outcome.findings;
            return Some(format!("ignores {ignored:?}, reports {findings:?}\n{difference}"));
        }
    }
}

/// Returns the options whose removal does not change the outcome.
fn ignored_keys(installation: &mut Installation, source: Source, values: &Values, outcome: &Outcome) -> Vec<String> {
    let mut ignored = Vec::new();
    for key in values.keys() {
        let mut others = values.clone();
        others.remove(key);
        if installation.render(source, &others).difference(outcome).is_none() {
            ignored.push(key.clone());
        }
    }
    ignored
}

/// Returns the defaults that do not fail the whole render. One configuration tests many, because its error names them.
fn unrejected_defaults(installation: &mut Installation, mut values: Values) -> Values {
    loop {
        let outcome = installation.render(Source::Default, &values);
        let count = values.len();
        values.retain(|key, _| !(outcome.has_failed() && outcome.names_annotation(key)));
        if values.len() == count {
            return values;
        }
    }
}

fn invalid_values() -> Values {
    groups().into_iter().flat_map(|group| group.invalid).collect()
}

fn groups() -> Vec<Group> {
    let table: BTreeMap<String, BTreeMap<String, [String; 2]>> =
        serde_norway::from_str(include_str!("options/values.yaml")).unwrap();

    let mut groups = Vec::new();
    for (name, rows) in table {
        let mut group = Group {
            name,
            valid: Values::new(),
            invalid: Values::new(),
        };
        for (key, [valid, invalid]) in rows {
            group.valid.insert(key.clone(), valid);
            group
                .invalid
                .insert(key, invalid.replace("$TOO_LONG", &"a".repeat(140_000)));
        }
        groups.push(group);
    }
    groups
}
