use super::*;

/// Compares responses that are written as `STATUS` or `STATUS LOCATION`. Returns each aspect that varies, and whether
/// it differs consistently.
fn compare(old: &[&str], new: &[&str]) -> Vec<(Aspect, bool)> {
    let observation = |text: &&str| {
        let words = || text.split(' ');
        let values = [Aspect::Status, Aspect::Location]
            .into_iter()
            .zip(words().map(str::to_owned))
            .collect();
        ResponseValues {
            status: words().next().and_then(|status| status.parse().ok()),
            values,
        }
    };
    let rounds = RepeatedResponses {
        old: old.iter().map(observation).collect(),
        new: new.iter().map(observation).collect(),
    };
    rounds
        .differences(&[])
        .into_iter()
        .map(|difference| (difference.aspect.clone(), difference.is_consistent()))
        .collect()
}

#[test]
fn another_status_hides_the_headers() {
    assert_eq!(compare(&["308 /a"], &["200"]), [(Aspect::Status, true)]);
    assert_eq!(compare(&["308 /a"], &["timeout"]), [(Aspect::Status, true)]);
    assert_eq!(compare(&["closed"], &["timeout"]), []);
}

#[test]
fn a_shared_value_is_no_consistent_difference() {
    assert_eq!(compare(&["200", "200"], &["503", "200"]), [(Aspect::Status, false)]);
    assert_eq!(
        compare(&["500", "502", "503"], &["200", "201", "202"]),
        [(Aspect::Status, true)]
    );
}

#[test]
fn random_words_are_ignored_but_the_others_are_not() {
    let old = [
        "302 /login?state=a1&rd=x",
        "302 /login?state=a2&rd=x",
        "302 /login?state=a3&rd=x",
    ];
    let same = [
        "302 /login?state=b4&rd=x",
        "302 /login?state=c5&rd=x",
        "302 /login?state=d6&rd=x",
    ];
    let other = [
        "302 /login?state=b4&rd=y",
        "302 /login?state=c5&rd=y",
        "302 /login?state=d6&rd=y",
    ];
    assert_eq!(compare(&old, &same), []);
    assert_eq!(compare(&old, &other), [(Aspect::Location, true)]);
    assert_eq!(
        mask_random(&["/flow/a?b", "/flow/b?b", "/flow/c?b"]).as_deref(),
        Some("/flow/*?b")
    );
    assert_eq!(
        mask_random(&["t=17.1&a", "t=17.2&a", "t=17.3&a"]).as_deref(),
        Some("t=*&a")
    );
}

#[test]
fn alternating_values_are_not_taken_for_random_ones() {
    let old = ["302 /a", "302 /b", "302 /a"];
    let new = ["302 /c", "302 /d", "302 /c"];
    assert_eq!(compare(&old, &new), [(Aspect::Location, true)]);
}
