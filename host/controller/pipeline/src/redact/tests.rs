use super::*;

#[test]
fn redacts_passwords_and_nothing_else() {
    let text = concat!(
        "userlist people\n",
        "  user ann password $6$rounds=5000$abcdefgh$ijklmnop groups admins\n",
        "  user bob insecure-password \"two words\\\" more\" groups users\n",
        "  user carl groups admins password plain\\ text\n",
        "frontend stats\n",
        "  stats auth admin:hunter2\n",
        "  http-request set-header Authorization \"Basic aHVudGVyMg==\" if secret\n",
        "  http-check send meth GET uri / hdr Authorization aHVudGVyMg==\n",
        "  http-request deny if { path /password reset }\n",
        "backend password\n",
        "  server user 10.0.0.1:80 weight 1\n",
    );
    let expected = concat!(
        "userlist people\n",
        "  user ann password *** groups admins\n",
        "  user bob insecure-password *** groups users\n",
        "  user carl groups admins password ***\n",
        "frontend stats\n",
        "  stats auth ***\n",
        "  http-request set-header Authorization *** if secret\n",
        "  http-check send meth GET uri / hdr Authorization ***\n",
        "  http-request deny if { path /password reset }\n",
        "backend password\n",
        "  server user 10.0.0.1:80 weight 1\n",
    );
    assert_eq!(redacted(text), expected);
}

#[test]
fn redacts_keys_variables_and_what_checks_send() {
    for (start, secret, rest) in [
        ("  tcp-check send ", r#""AUTH hunter2\r\n""#, " comment login"),
        ("  tcp-check send-binary ", "68756e74657232", ""),
        ("  tcp-check send-lf ", r"AUTH\ hunter2", ""),
        ("  http-check send meth POST body ", "token=hunter2", ""),
        ("  setenv API_TOKEN ", "hunter2", ""),
        ("  presetenv API_TOKEN ", "'two words'", ""),
        ("  dynamic-cookie-key ", "hunter2", ""),
        ("  cluster-secret ", "hunter2", ""),
    ] {
        assert_eq!(redacted(&[start, secret, rest].concat()), [start, "***", rest].concat());
    }
    assert_eq!(
        redacted("  tcp-check expect string +OK"),
        "  tcp-check expect string +OK"
    );
}

/// The messages are those of HAProxy 3.0, 3.2 and 3.4.
#[test]
fn redacts_passwords_quoted_in_messages() {
    for (message, expected) in [
        (
            "unmatched quote at position 31:\n  user ann insecure-password \"hunter2 groups a\n                     ^",
            "unmatched quote at position 31:\n  user ann insecure-password ***\n                     ^",
        ),
        (
            "unmatched quote at position 108:\n  ...nter2 and more groups \"aaaa...\n       ^",
            "unmatched quote at position 108:\n  ...***\n       ^",
        ),
        (
            "`user ann password hunter2 groups a` is weak",
            "`user ann password *** groups a` is weak",
        ),
        ("  user ann pasword hunter2 groups a", "  user ann pasword *** groups a"),
        (
            "  user ann insecure-password my hunter2 groups a",
            "  user ann insecure-password *** groups a",
        ),
    ] {
        assert_eq!(redacted(message), expected);
    }
    for message in [
        "'user' only supports 'password', 'insecure-password' and 'groups' options.",
        "the encrypted password used for user 'ann' is not supported by crypt(3).",
        "global\n  user haproxy\n  group haproxy\nuserlist people\n  user bob groups users\n",
    ] {
        assert_eq!(redacted(message), message);
    }
}

#[test]
fn masks_hashes_in_any_text() {
    let tail = "abcdefghijklmnopqrstu./0123456789";
    for start in [
        "$2b$04$",
        "$6$rounds=5000$salt$",
        "$apr1$salt$",
        r"\x24y\x24j9T\x24salt\x24",
        "%245%24s%24",
        "{SHA}",
    ] {
        assert_eq!(redacted(&format!("ann {start}{tail} rest")), "ann *** rest");
    }
    let rewrite = format!("/a/(.*) /b/$1/{tail}");
    assert_eq!(redacted(&rewrite), rewrite);
}

#[test]
fn masks_the_constant_values_of_any_header_in_rules() {
    for (start, value, end) in [
        ("http-request set-header X-Haptic-Note ", r"a\ hunter2", ""),
        ("http-request add-header Cookie ", "\"a=%[src]; b=hunter2\"", " if a"),
        ("http-request set-header X-A ", "%[str(me:hunter2),base64]", ""),
        ("http-request set-header X-A ", "%%[hunter2]", ""),
        ("http-request replace-value X-A ", "^hunter2$ hunter3", " if a"),
        ("http-request add-headers-bin ", "bin(68756e74657232)", ""),
        ("http-response add-header Set-Cookie ", "a=hunter2", ""),
        (
            "http-request deny unless { req.hdr(x-a),lower -i -m str ",
            "hunter2 'a }' a{2}b",
            " } { path /a }",
        ),
        ("acl known req.cook(a) ", "hunter2", " # why"),
        ("acl known http_auth_bearer -m str ", "hunter2", ""),
        ("http-request redirect location https://", "me:hunter2", "@example.com/"),
    ] {
        assert_eq!(redacted(&format!("{start}{value}{end}")), format!("{start}***{end}"));
    }
    for line in [
        "http-request set-header X-Forwarded-Proto https",
        "http-request set-header X-Client %ci:%[src_port] if { req.hdr(x-a) -m found } { hdr(x-b) -f a.list }",
        "http-request set-var(txn.a) req.hdr(x-a) if known",
        "http-request add-headers-bin var(txn.edits)",
        "http-after-response set-header X-Frame-Options DENY",
    ] {
        assert_eq!(redacted(line), line);
    }
}

#[test]
fn keeps_the_structure_of_a_route() {
    for (value, expected) in [
        (
            "b|a/r|body=1&request_add=BXgta2V5B2h1bnRlcjIAAA==&guard=1",
            "b|a/r|body=1&request_add=x-key:***&guard=1",
        ),
        (
            "?1&header:a:equals:hunter2&method::equals:GET>1*b|r^?1&query:a:matches:hunter2>1*b|r",
            "?1&header:a:equals:***&method::equals:GET>1*b|r^?1&query:a:matches:***>1*b|r",
        ),
        (
            r#"b|r|policy={"auth":{"destination":{"host":"h","path":"/a?b=hunter2"},"request":[["X-A","hunter2"]]}}"#,
            r#"b|r|policy={"auth":{"destination":{"host":"h","path":"/a?***"},"request":[["X-A","***"]]}}"#,
        ),
        (
            r#"b|r|policy={"rules":[["return",302,"https://me:hunter2%40h/a"],["set","a","hunter2"]],"new":"hunter2"}"#,
            r#"b|r|policy={"rules":[["return",302,"https://***%40h/a"],["set","***","***"]],"new":"***"}"#,
        ),
        (
            r#"b|r|levels=[{"filters":"response_add=aHVudGVyMg==","response":[["a","hunter2"],["b",""]]}]"#,
            r#"b|r|levels=[{"filters":"***","response":[["a","***"],["b",""]]}]"#,
        ),
        (r#"b|r|policy={"request":[["a","hunt"#, "b|r|policy=***"),
    ] {
        assert_eq!(redacted_value("shop.example/", value), expected);
    }
}

#[test]
fn masks_every_fragment_except_address_pages() {
    let key = format!("@{}", "a".repeat(32));
    let public = format!("{key} networks:10.0.0.0/8,::1\nl|h|/ ??1>1*b|r|policy={key}\n");
    assert_eq!(
        redacted(&format!("{public}{key} ter2\n")),
        format!("{public}{key} ***\n")
    );
    assert_eq!(
        redacted(&format!("add map routes.map {key} ter2")),
        format!("add map routes.map {key} ***")
    );

    let mut op = serde_json::json!([{ "key": key, "value": "networks:hunter2" }]);
    redact_json(&mut op, &FileSet::new());
    assert_eq!(op, serde_json::json!([{ "key": key, "value": "***" }]));
}

#[test]
fn map_entry_in_json_keeps_the_names_of_its_headers() {
    let config = File::new(
        haptic_model::FilePath::new(CONFIG_PATH).expect("a path"),
        FileKind::Config,
        "global\n",
    );
    let files = FileSet::from_iter([(config.path.clone(), config)]);
    let mut op = serde_json::json!({ "key": "a.test/", "value": "b|a/r|request_add=BXgta2V5B2h1bnRlcjIAAA==" });
    redact_json(&mut op, &files);
    assert_eq!(op["value"], "b|a/r|request_add=x-key:***");
}

#[test]
fn withholds_the_confidential_lines_of_a_manifest_even_if_it_is_broken() {
    for confidential in [
        "kind: Secret\nmetadata: hunter2",
        "kind: Secert\ndata:\n  key: hunter2",
        "{\"apiVersion\": \"v1\", \"stringData\" : {\"a\": \"hunter2\"}}",
        "template: |\n  -----BEGIN EC PRIVATE KEY-----\n  hunter2",
        "url: https://me:hunter2@registry.example/x",
        "template: user me insecure-password hunter2",
        "template: http-request set-header X-A hunter2",
        "haptic.rs/request-headers: |\n  X-A: b\n\n  X-B: hunter2",
        "haptic.rs/requests: 'X-A: hunter2'",
        "- headers:\n  - name: a\n    value: hunter2",
        "{\"requestHeaderModifier\":{\"set\":[{\"value\":\"hunter2\"}]}}",
    ] {
        let lines = public_lines(&format!(
            "metadata: before\n---\n{confidential}\n---\nsecretName: after\n"
        ));
        let shown = lines.into_iter().flatten().collect::<String>();
        assert!(
            !shown.contains("hunter2") && shown.contains("before") && shown.contains("after"),
            "{shown}"
        );
    }

    let lines = public_lines("frontend/40-headers:\n  template: |\n    {{ a }}\nheaders: []\nhost: a\n");
    assert_eq!(
        lines.iter().map(Option::is_some).collect::<Vec<_>>(),
        [false, true, true, false, true]
    );
}

#[test]
fn detects_every_kind_of_pem_private_key() {
    for kind in ["", "RSA ", "EC ", "ENCRYPTED ", "OPENSSH "] {
        assert!(has_private_key(&format!(
            "some text\n-----BEGIN {kind}PRIVATE KEY-----\nAAAA\n"
        )));
    }
    assert!(!has_private_key(
        "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
    ));
}
