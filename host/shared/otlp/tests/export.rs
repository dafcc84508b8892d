//! The exporter against a receiver with scripted responses.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::time::Duration;

use haptic_otlp::{Endpoint, Exporter, Service, SetupError, Span, SpanCounts, SpanId, SpanKind, TraceId, TraceState};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpListener,
    time::Instant,
};
use tokio_util::sync::CancellationToken;

const SERVICE: Service<'static> = Service {
    name: "test",
    instance: "test-0",
};
/// More queue entries than fit into one request.
const TWO_BATCHES: usize = 257;

/// The arrival time and the head of a request.
struct Arrival {
    time: Instant,
    head: String,
}

fn span() -> Span {
    Span {
        trace: TraceId::from(1),
        id: SpanId::from(2),
        parent: None,
        state: TraceState::NONE,
        name: "test",
        kind: SpanKind::Internal,
        start: 1,
        end: 2,
        attributes: Vec::new(),
        error: None,
    }
}

fn json(address: &str) -> Endpoint {
    Endpoint::json(&format!("http://{address}"), "--flag").unwrap()
}

fn from_variables(variables: &[(&str, &str)]) -> Result<Option<Endpoint>, SetupError> {
    Endpoint::from_variables(|name| {
        let name = name.strip_prefix("OTEL_EXPORTER_OTLP_")?;
        variables
            .iter()
            .find(|(key, _)| *key == name)
            .map(|(_, value)| (*value).to_owned())
    })
}

/// Exports `spans` spans to a receiver that always responds with `status`.
async fn export(
    endpoint: impl Fn(&str) -> Endpoint,
    spans: usize,
    status: u16,
    retry_after: impl Fn(usize) -> u64,
) -> Vec<Arrival> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let counts = SpanCounts::default();
    let endpoint = endpoint(&listener.local_addr().unwrap().to_string());
    let (queue, exporter) = Exporter::new(endpoint, SERVICE, spans, counts.clone()).unwrap();
    (0..=spans).for_each(|_| queue.push(vec![span()]));
    drop(queue);
    let mut arrivals = Vec::new();
    let receive = async {
        loop {
            let mut stream = BufReader::new(listener.accept().await.unwrap().0);
            let mut head = String::new();
            while stream.read_line(&mut head).await.unwrap() > "\r\n".len() {}
            let length = head
                .lines()
                .find_map(|line| line.strip_prefix("content-length: "))
                .unwrap();
            stream.read_exact(&mut vec![0; length.parse().unwrap()]).await.unwrap();
            arrivals.push(Arrival {
                time: Instant::now(),
                head,
            });
            let delay = retry_after(arrivals.len());
            let response = format!("HTTP/1.1 {status} X\r\nretry-after: {delay}\r\nconnection: close\r\n\r\n");
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    };
    tokio::select! {
        () = receive => {}
        () = exporter.run(CancellationToken::new()) => {}
    }
    let expected = if status == 200 {
        [spans as u64, 0, 1]
    } else {
        [0, spans as u64, 1]
    };
    assert_eq!(
        [counts.sent.get(), counts.failed.get(), counts.dropped.get()],
        expected,
        "{status}"
    );
    arrivals
}

#[tokio::test]
async fn retries_only_the_statuses_that_the_specification_allows() {
    for (statuses, attempts) in [
        (&[200, 307, 400, 401, 408, 413, 500, 501][..], 1),
        (&[429, 502, 503, 504], 4),
    ] {
        for status in statuses {
            assert_eq!(export(json, 1, *status, |_| 0).await.len(), attempts, "{status}");
        }
    }
}

#[tokio::test]
async fn retry_after_delays_the_next_attempt_and_the_next_batch() {
    let delay = |request| match request {
        1 => 2,
        4 => 1,
        _ => 0,
    };
    let times: Vec<_> = export(json, TWO_BATCHES, 429, delay)
        .await
        .iter()
        .map(|arrival| arrival.time)
        .collect();
    assert!(
        times[1] - times[0] >= Duration::from_secs(2) && times[4] - times[3] >= Duration::from_secs(1),
        "{times:?}"
    );
}

#[tokio::test]
async fn variables_select_the_url_and_the_encoding() {
    let general = |address: &str| from_variables(&[("ENDPOINT", &format!("http://a:b@{address}/base/"))]);
    let head = export(|address| general(address).unwrap().unwrap(), 1, 200, |_| 0)
        .await
        .remove(0)
        .head;
    for part in [
        "POST /base/v1/traces ",
        "application/x-protobuf",
        "authorization: Basic YTpi",
        "user-agent: haptic/",
    ] {
        assert!(head.contains(part), "{part} in {head}");
    }
    let specific = |address: &str| {
        let url = format!("http://{address}/own");
        from_variables(&[
            ("ENDPOINT", "unused"),
            ("TRACES_ENDPOINT", &url),
            ("PROTOCOL", "http/json"),
        ])
    };
    let head = export(|address| specific(address).unwrap().unwrap(), 1, 200, |_| 0)
        .await
        .remove(0)
        .head;
    assert!(
        head.starts_with("POST /own ") && head.contains("application/json"),
        "{head}"
    );

    assert!(matches!(
        from_variables(&[("ENDPOINT", ""), ("PROTOCOL", "grpc")]),
        Ok(None)
    ));
    let grpc = from_variables(&[("ENDPOINT", "http://collector:4317"), ("PROTOCOL", "grpc")]);
    assert!(matches!(grpc, Err(SetupError::Protocol { .. })));
}

#[test]
fn invalid_endpoint_error_omits_password() {
    let text = Endpoint::json("grpc://user:hunter2@collector:4317", "--flag")
        .err()
        .unwrap()
        .to_string();
    assert!(text.contains("collector:4317") && !text.contains("hunter2"), "{text}");
    assert!(matches!(
        Endpoint::json("collector", "--flag"),
        Err(SetupError::Url { .. })
    ));
}

#[tokio::test]
async fn spans_that_a_successful_response_rejects_count_as_failed() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let counts = SpanCounts::default();
    let endpoint = json(&listener.local_addr().unwrap().to_string());
    let (queue, exporter) = Exporter::new(endpoint, SERVICE, 1, counts.clone()).unwrap();
    queue.push(vec![span(), span(), span()]);
    drop(queue);

    let receive = async {
        let mut stream = BufReader::new(listener.accept().await.unwrap().0);
        stream.read_line(&mut String::new()).await.unwrap();
        let body = r#"{"partialSuccess": {"rejectedSpans": "1", "errorMessage": "the quota is used up"}}"#;
        let response = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        stream.write_all(response.as_bytes()).await.unwrap();
        stream
    };
    tokio::join!(receive, exporter.run(CancellationToken::new()));

    assert_eq!([counts.sent.get(), counts.failed.get()], [2, 1]);
}
