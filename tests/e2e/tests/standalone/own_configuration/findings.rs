//! What `haptic validate` reports about ordinary HAProxy lines.

use std::fs;

use anyhow::Result;
use haptic_e2e::{HaproxyBuild, builds};
use serde_json::{Value, json};

use super::{DEFAULTS, PAGE, bundled, example, manifest};
use crate::first_use::Directory;

/// Returns the exit code, and each finding as JSON.
pub(super) fn validate(haproxy: &HaproxyBuild, spec: &Value) -> Result<(i32, Vec<String>)> {
    validate_with(haproxy, spec, "")
}

pub(super) fn validate_with(haproxy: &HaproxyBuild, spec: &Value, arguments: &str) -> Result<(i32, Vec<String>)> {
    let directory = Directory::new()?;
    fs::write(directory.0.path().join("config.yaml"), manifest(spec))?;
    let output = directory.run(&format!(
        "haptic validate config.yaml {arguments} --output json --haproxy {}",
        haproxy.path.display()
    ))?;
    let report: Value = serde_json::from_str(&output.out)?;
    Ok((
        output.code,
        report["findings"]
            .as_array()
            .into_iter()
            .flatten()
            .map(Value::to_string)
            .collect(),
    ))
}

#[test]
#[ignore = "make test"]
fn the_check_gets_stand_ins_for_what_is_declared_and_names_the_rest() -> Result<()> {
    let template = format!(
        "global\nlocalpeer \"${{POD_NAME}}\"\nlog logs.example:514 local0\nstats socket /run/haptic/own user nobody\n\
         .if version_atleast(3.1)\ntune.lua.bool-sample-conversion normal\n.endif\nlua-load /etc/haproxy/login.lua\n\
         resolvers dns\nnameserver a dns.example:53\n{DEFAULTS}listen web\nbind :80\n\
         bind web.example:443 ssl crt /etc/haproxy/certificates/a.pem\nacl office src -f /etc/haproxy/office.list\n\
         server a app.example:80 check addr health.example\n"
    );
    let mut declared: Value = serde_norway::from_str(example(PAGE, "Files and variables of the pod")?)?;
    declared["haproxyConfig"]["template"] = format!("{template}http-request lua.login\n").into();
    for haproxy in builds(&["3.0", "3.4"]) {
        assert_eq!(validate(&haproxy, &declared)?, (0, vec![]));
        let (code, findings) = validate(&haproxy, &json!({ "haproxyConfig": { "template": template } }))?;
        assert_eq!((code, findings.len()), (1, 4), "{findings:#?}");
        assert!(
            findings.iter().all(|finding| finding.contains("spec.haproxyPod")),
            "{findings:#?}"
        );
    }
    Ok(())
}

#[test]
#[ignore = "make test"]
fn one_run_reports_every_line_that_fails_in_a_pod() -> Result<()> {
    let global = "global\ndaemon\nuser haproxy\nchroot /var/lib/haproxy\nstats socket /run/haproxy/admin.sock\n";
    for haproxy in builds(&["3.0", "3.4"]) {
        let run = |text: String| validate(&haproxy, &json!({ "haproxyConfig": { "template": text } }));
        let (code, findings) = run(format!("{global}{DEFAULTS}listen web\nbind :80\n"))?;
        assert_eq!((code, findings.len()), (0, 3), "{findings:#?}");
        let (code, findings) = run("global\nzero-warning\nlisten web\nbind :80\n".to_owned())?;
        assert!(
            code == 1 && findings.iter().any(|finding| finding.contains("missing timeouts")),
            "{findings:#?}"
        );
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn a_line_in_a_hook_gets_at_most_one_warning() -> Result<()> {
    let switch = "use_backend haptic-default if { path_beg /old }";
    for (snippet, text, warned_line) in [
        ("frontends/50-stats", "listen stats\nbind :8404\nstats enable", None),
        (
            "ingress-backend-rules",
            "acl admin path_beg /admin\nhttp-request deny if admin",
            None,
        ),
        ("default-backend/50-own", "http-request return status 410", None),
        ("defaults/50-own", "compression algo gzip", None),
        ("routed/99-own", switch, None),
        ("frontend/40-own", switch, Some(1)),
        ("routed/40-own", "http-request allow if { src 10.0.0.0/8 }", Some(1)),
        ("frontend/60-own", switch, Some(1)),
        ("frontend/40-own", "redirect location /new if { path /old }", Some(1)),
        (
            "default-backend/50-own",
            "http-request deny\nhttp-request set-path /never",
            Some(2),
        ),
    ] {
        let libraries = bundled(&["base", "ssl", "annotations"]);
        let spec = json!({ "libraryRefs": libraries, "templateSnippets": { snippet: { "template": text } } });
        for haproxy in builds(&["3.2", "3.4"]) {
            let (code, findings) = validate(&haproxy, &spec)?;
            assert_eq!(
                (code, findings.len()),
                (0, warned_line.iter().count()),
                "{snippet}: {findings:#?}"
            );
            assert!(
                warned_line.is_none_or(|line| findings[0].contains(&format!("{snippet}, line {line}"))),
                "{findings:?}"
            );
        }
    }
    Ok(())
}
