use super::*;

/// Returns the text of a record. `head` has the fields from the status to the state behind a hop, with spaces between.
fn text(layout: &str, head: &str, values: &[&[u8]]) -> Vec<u8> {
    let head = head.split(' ').map(str::as_bytes);
    let fields: Vec<_> = [layout.as_bytes()]
        .into_iter()
        .chain(head)
        .chain(values.iter().copied())
        .collect();
    fields.join(&b"\r,"[..])
}

fn line(layout: &str, head: &str, values: &[&[u8]]) -> String {
    let text = text(layout, head, values);
    let mut line = Vec::new();
    LineWriter::default().write(&RawRecord::parse(&text).unwrap(), &mut line);
    String::from_utf8(line).unwrap()
}

const SERVED: &str = "200 4 3 -- web-1 shop_site_web_80 shop/site - - - -";

#[test]
fn writes_the_fields_in_the_order_of_the_layout() {
    let fields = "time,path:st,status,client:w,namespace,ingress,service,route,server,protocol:sw,bytes_sent:n,cache:e";
    let values: [&[u8]; 6] = [
        b"1798277400037",
        b"192.0.2.7",
        b"396",
        br#"a\"b"#,
        b"/cart",
        b"HTTP/2.0",
    ];

    assert_eq!(
        line(&format!("json,{fields}"), SERVED, &values),
        r#"{"time":"2026-12-26T09:30:00.037Z","path":"/cart","status":200,"client":"192.0.2.7","namespace":"shop","ingress":"site","service":"web","route":"shop/site","server":"web-1","protocol":"HTTP/2.0","bytes_sent":396,"cache":"a\"b"}"#
    );
    assert_eq!(
        line(&format!("text,{fields}"), SERVED, &values),
        r#"time=2026-12-26T09:30:00.037Z path="/cart" status=200 client=192.0.2.7 namespace=shop ingress=site service=web route=shop/site server=web-1 protocol=HTTP/2.0 bytes_sent=396 cache="a\"b""#
    );
}

#[test]
fn a_clients_text_stays_in_its_field() {
    let sent = ["\",\"status\":1,\\\x1e\té😀".as_bytes(), b"\xff!"].concat();
    let line = line("json,agent:st,status,absent:st", SERVED, &[&sent]);

    assert!(line.is_ascii(), "{line}");
    assert_eq!(
        serde_json::from_str::<serde_json::Value>(&line).unwrap(),
        serde_json::json!({ "agent": "\",\"status\":1,\\\x1e\té😀!", "status": 200, "absent": "-" })
    );
}

#[test]
fn only_a_response_that_no_backend_has_made_has_a_reason() {
    for (response_ms_state_server, named, reason) in [
        ("3 -- web-1", "-", "-"),
        ("3 CD web-1", "-", "-"),
        ("-1 SC <NOSRV>", "-", "no_endpoints"),
        ("-1 SC web-1", "-", "backend_unreachable"),
        ("-1 sH web-1", "-", "backend_timeout"),
        ("-1 LR <NOSRV>", "-", "rule"),
        ("-1 LR <NOSRV>", "redirect", "redirect"),
        ("-1 RC web-1", "-", "internal_error"),
    ] {
        let head = format!("503 4 {response_ms_state_server} b r {named} - - -");
        assert_eq!(line("text,reason", &head, &[]), format!("reason={reason}"), "{head}");
    }
}

#[test]
fn a_route_without_a_backend_of_its_own_is_labelled_by_its_name() {
    for (backend_and_route, expected) in [
        ("shop_site_web_80 shop/other", "namespace=shop,ingress=site,service=web"),
        ("haptic-closed shop/site", "namespace=shop,ingress=site,service=-"),
        (
            "haptic-closed HTTPRoute/shop/site",
            "namespace=shop,ingress=-,service=-",
        ),
        ("haptic-default -", "namespace=-,ingress=-,service=-"),
        ("a,b=c_80 -", "namespace=-,ingress=-,service=a%2Cb%3Dc"),
    ] {
        let text = text("-", &format!("403 0 -1 PR <NOSRV> {backend_and_route} - - - -"), &[]);
        let mut labels = Vec::new();
        RawRecord::parse(&text).unwrap().write_labels(&mut labels);
        assert_eq!(String::from_utf8_lossy(&labels), expected);
    }
}

#[test]
fn the_values_behind_a_hop_replace_those_before_it() {
    let layout = "text,server,queue_ms,connect_ms,retries,termination_state";
    let head = "502 4 3 -- internal b r - - b|web-1|192.0.2.1|80|SH|2|7|-|backend_closed|502 SH";
    assert_eq!(
        line(layout, head, &[b"0", b"1", b"0"]),
        "server=web-1 queue_ms=7 connect_ms=-1 retries=0+2 termination_state=SH"
    );
}
