//! Cases and transcripts.

use haptic_plugin_testing::{Project, RunError, Status, TestRunOptions, run, text};

use crate::built::{TestProject, check_result, only, plugin, quick, root};

fn open_error(project_dir: &TestProject) -> String {
    let project = project_dir.project();
    let [case] = &project.unreadable_cases[..] else {
        panic!("{:?}", project.unreadable_cases)
    };
    case.error
        .replace(&format!("{}/", project_dir.path.path().display()), "")
}

#[test]
fn case_fails_when_result_differs_from_expectation() {
    let project_dir = TestProject::new(None);
    let unblessed = run(&project_dir.project(), &only("good")).unwrap();
    let (actual_status, message) = check_result(&unblessed, "good");
    assert!(
        actual_status == Status::Failed && message.contains("no expectation is set"),
        "{message}"
    );

    let report = project_dir.run_blessed(&only("bad"));
    assert!(report.passed(), "{}", text(&report));
    let bad = project_dir.read("cases/bad/case.json");
    assert!(bad.contains("\"`none` is no number; write `KEY NUMBER`\""), "{bad}");

    project_dir.write("cases/bad/case.json", bad.replace("`none` is", "`none` was"));
    let calls = project_dir.read("cases/lists/case.json");
    project_dir.write("cases/lists/case.json", calls.replace("\"a+b\"", "\"a+c\""));
    let report = run(&project_dir.project(), &quick()).unwrap();
    let (actual_status, message) = check_result(&report, "bad");
    assert_eq!(actual_status, Status::Failed);
    assert!(
        message.contains("- error maps/a.map:2:7: `none` was no number"),
        "{message}"
    );
    assert!(
        message.contains("+ error maps/a.map:2:7: `none` is no number"),
        "{message}"
    );
    let (_, message) = check_result(&report, "lists");
    assert!(
        message.contains("call 3 of `join`: unexpected result") && message.contains("+ answer \"a+b\""),
        "{message}"
    );
    assert_eq!(report.summary.failed, 2, "{}", text(&report));
}

#[test]
fn blessing_is_idempotent() {
    let project_dir = TestProject::new(None);
    project_dir.run_blessed(&only("good"));
    let before = ["good", "bad", "lists"].map(|name| project_dir.read(&format!("cases/{name}/case.json")));
    project_dir.run_blessed(&only("good"));
    assert_eq!(
        before,
        ["good", "bad", "lists"].map(|name| project_dir.read(&format!("cases/{name}/case.json")))
    );
}

#[test]
fn case_can_expect_a_rejected_config() {
    let project_dir = TestProject::new(None);
    let error = "`weight` must be a number, not true";
    project_dir.write(
        "cases/refused/case.json",
        format!(
            r#"{{"description":"","config":{{"weight":true}},"file":"a","expect":{{"config_refused":"{error}"}}}}"#
        ),
    );
    project_dir.write("cases/refused/files/a", "");
    assert_eq!(
        check_result(&run(&project_dir.project(), &only("refused")).unwrap(), "refused").0,
        Status::Passed
    );
}

#[test]
fn rejects_invalid_case_with_file_and_line() {
    let project_dir = TestProject::new(None);
    project_dir.write(
        "cases/good/case.json",
        "{\n  \"description\": \"\",\n  \"expct\": {}\n}\n",
    );
    let error = open_error(&project_dir);
    assert!(
        error.starts_with("cases/good/case.json: unknown field `expct`"),
        "{error}"
    );
    assert!(error.ends_with("at line 3 column 9"), "{error}");

    project_dir.write(
        "cases/good/case.json",
        r#"{"description":"","file":"x","expect":{"result":"valid"}}"#,
    );
    assert_eq!(
        open_error(&project_dir),
        "cases/good/case.json: `expect` needs `result`, `warnings` and `errors` to describe a report"
    );

    project_dir.write("cases/good/case.json", r#"{"description":""}"#);
    project_dir.write("cases/good/files/.hidden", "");
    assert!(open_error(&project_dir).starts_with("cases/good/files/.hidden: invalid file path `.hidden`"));

    let project_dir = TestProject::new(None);
    project_dir.write("cases/other/notes.txt", "");
    assert!(open_error(&project_dir).starts_with("cases/other contains neither a case.json nor a transcript.json"));
}

#[test]
fn replays_transcripts_like_protocol_v1() {
    let project_dir = TestProject::new(None);
    let exchange = |files: &str, response: &str| {
        format!(r#"{{"request":{{"protocol_version":1,"files":{files}}},"response":{response}}}"#)
    };
    let valid = r#"{"protocol_version":1,"result":"valid","warnings":[],"errors":[]}"#;
    let good = exchange(
        r#"[{"path":"maps/b.map","content":"x y","kind":"data"},{"path":"a.map","content":"a 1\n"}]"#,
        valid,
    );
    let config = exchange(
        r#"[{"path":"haproxy.cfg","content":"a 1\n"},{"path":"b.map","content":"a b c"}]"#,
        valid,
    );
    let none = r#"{"protocol_version":1,"result":"error","warnings":[],"errors":[{"path":"","line":0,"column":0,"message":"'files' array must be non-empty"}]}"#;
    project_dir.write("cases/good/transcript.json", &good);
    project_dir.write(
        "cases/two/transcript.json",
        format!("[{good},{}]", exchange("[]", none)),
    );
    project_dir.write("cases/config/transcript.json", &config);
    let report = run(
        &project_dir.project(),
        &TestRunOptions {
            filter: Some("o".to_owned()),
            ..quick()
        },
    )
    .unwrap();
    for name in ["good (transcript)", "two", "config"] {
        assert_eq!(check_result(&report, name).0, Status::Passed, "{}", text(&report));
    }

    project_dir.write("cases/two/transcript.json", good.replace("a 1\\n", "a none\\n"));
    let (actual_status, message) = check_result(&run(&project_dir.project(), &only("two")).unwrap(), "two");
    assert!(
        actual_status == Status::Failed && message.contains("+ error a.map:1:7: `none` is no number"),
        "{message}"
    );
    project_dir.run_blessed(&only("two"));
    assert!(
        project_dir
            .read("cases/two/transcript.json")
            .contains("`none` is no number")
    );
}

#[test]
fn first_party_cases_pass_with_default_limits_and_no_manifest() {
    let parent = tempfile::tempdir().unwrap();
    let directory = parent.path().join("error-file");
    std::fs::create_dir(&directory).unwrap();
    let cases = root().join("plugins/validators/error-file/cases");
    std::os::unix::fs::symlink(cases, directory.join("cases")).unwrap();

    let project = Project::open_with_module(&directory, &plugin("error-file")).unwrap();
    assert_eq!((project.name.as_str(), project.language), ("error-file", None));
    let report = run(&project, &only("line-feeds-alone")).unwrap();
    assert_eq!(report.summary.passed, 1, "{}", text(&report));
}

#[test]
fn unmatched_filter_is_an_error_that_lists_the_names() {
    let error = run(&TestProject::new(None).project(), &only("nonsense")).unwrap_err();
    assert!(matches!(error, RunError::NothingToRun { .. }));
    assert!(
        error.to_string().contains("cases: bad, good, lists; checks: loads, "),
        "{error}"
    );
}

#[test]
fn missing_component_error_explains_how_to_build_it() {
    let project_dir = TestProject::new(None);
    let project = Project::open(project_dir.path.path()).unwrap();
    assert!(project.module.ends_with("dist/fallible.wasm"));
    let error = run(&project, &quick()).unwrap_err();
    assert!(
        error.to_string().contains("build it with `haptic plugin build`"),
        "{error}"
    );
}
