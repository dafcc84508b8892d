//! Malformed frames and requests get an error and do not affect other clients.

use anyhow::{Context, Result, ensure};
use haptic_e2e::modules::plugin;
use haptic_protocol_v1::{Client, MAX_FRAME_BYTES, Response, ResponseVerdict, frame};
use serde_json::{Value, json};

use super::server::{LIMITS, Server, first_path, general_errors, request};

async fn served() -> Result<Server> {
    Server::start(&plugin("error-file"), &["--limits", LIMITS]).await
}

/// Sends raw bytes on a new connection and returns the response and the client.
async fn exchange(served: &Server, bytes: &[u8]) -> Result<(Response, Client)> {
    let mut client = served.client().await?;
    client.send_bytes(bytes).await?;
    let response = client.receive().await?;
    Ok((response, client))
}

async fn is_closed(mut client: Client) -> Result<()> {
    ensure!(client.receive_body().await?.is_none(), "the connection must be closed");
    Ok(())
}

/// Checks that the connection still handles requests.
async fn is_open(client: &mut Client) -> Result<()> {
    let response = client.call(&request("general/errors/after.http", "", &[])).await?;
    ensure!(first_path(&response) == "general/errors/after.http", "{response:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn invalid_json_returns_an_error_and_closes_the_connection() -> Result<()> {
    let served = served().await?;
    let not_utf8 = b"{\"protocol_version\":1,\"files\":[{\"path\":\"a\",\"content\":\"\xff\"}]}";
    for body in [
        &b""[..],
        b"not json",
        b"{\"protocol_version\":1",
        b"{} {}",
        not_utf8,
        b"[1]",
    ] {
        let (response, client) = exchange(&served, &frame(body)?).await?;
        ensure!(
            response.result == ResponseVerdict::Error && response.errors.len() == 1,
            "{response:?}"
        );
        let messages = general_errors(&response);
        ensure!(
            messages[0].starts_with("request body is not valid JSON: "),
            "{messages:?}"
        );
        is_closed(client).await?;
    }
    is_open(&mut served.client().await?).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn invalid_request_returns_an_error_and_keeps_the_connection_open() -> Result<()> {
    let served = served().await?;
    let file = json!([{ "path": "general/errors/a.http", "content": "" }]);
    let same = json!([file[0], file[0]]);
    let escaping = json!([{ "path": "../x", "content": "" }]);
    let absolute = json!([{ "path": "/x", "content": "" }]);
    let data = json!([{ "path": "x", "content": "", "kind": "data" }]);
    let two = json!([file[0], { "path": "general/errors/b.http", "content": "" }]);
    let mut client = served.client().await?;
    for (body, expected) in [
        (
            json!({ "protocol_version": 2, "files": file }),
            "protocol version 2 not supported (max: 1)",
        ),
        (
            json!({ "protocol_version": 2, "requests": 7 }),
            "protocol version 2 not supported (max: 1)",
        ),
        (json!({ "files": file }), "protocol version 0 not supported (max: 1)"),
        (json!({ "protocol_version": 1 }), "missing required field 'files'"),
        (
            json!({ "protocol_version": 1, "files": null }),
            "missing required field 'files'",
        ),
        (
            json!({ "protocol_version": 1, "files": [] }),
            "'files' array must be non-empty",
        ),
        (
            json!({ "protocol_version": 1, "files": escaping }),
            "files[0]: invalid file path `../x`",
        ),
        (
            json!({ "protocol_version": 1, "files": absolute }),
            "files[0]: invalid file path `/x`",
        ),
        (
            json!({ "protocol_version": 1, "files": same }),
            "files[1]: `general/errors/a.http` appears twice in the request",
        ),
        (
            json!({ "protocol_version": 1, "files": data }),
            "the request contains only data files",
        ),
        (
            json!({ "protocol_version": 1, "files": two }),
            "the request has more than one file to check",
        ),
    ] {
        client.send_bytes(&frame(body.to_string().as_bytes())?).await?;
        let response = client.receive().await?;
        let messages = general_errors(&response);
        ensure!(
            messages.len() == 1 && messages[0].starts_with(expected),
            "{body}: {messages:?}"
        );
        is_open(&mut client).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn ignores_unknown_fields() -> Result<()> {
    let served = served().await?;
    let file = json!({ "path": "general/errors/a.http", "content": "", "mode": "0600", "kind": null });
    let body =
        json!({ "protocol_version": 1, "files": [file], "staged_root": "/tmp/staged", "trace": { "id": [1, 2] } });
    let (response, mut client) = exchange(&served, &frame(body.to_string().as_bytes())?).await?;
    ensure!(first_path(&response) == "general/errors/a.http", "{response:?}");
    is_open(&mut client).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn oversized_frame_returns_an_error_even_if_the_client_keeps_writing() -> Result<()> {
    let served = served().await?;
    let expected = "request frame exceeds maximum size of 8388608 bytes";
    let header = u32::try_from(MAX_FRAME_BYTES + 1)?.to_be_bytes();
    for announced in [header, u32::MAX.to_be_bytes()] {
        let (response, client) = exchange(&served, &announced).await?;
        ensure!(general_errors(&response) == [expected], "{response:?}");
        drop(client);
    }
    // This client writes the whole frame before it reads.
    let mut whole = header.to_vec();
    whole.resize(4 + MAX_FRAME_BYTES + 1, b'x');
    let (response, mut client) = exchange(&served, &whole).await?;
    ensure!(general_errors(&response) == [expected], "{response:?}");
    client.finish().await?;
    is_closed(client).await?;
    is_open(&mut served.client().await?).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn limits_requests_to_exactly_8_mib() -> Result<()> {
    let served = served().await?;
    let empty = serde_json::to_vec(&request("general/errors/a.http", "", &[]))?.len();
    let largest = request("general/errors/a.http", &"x".repeat(MAX_FRAME_BYTES - empty), &[]);
    let body = serde_json::to_vec(&largest)?;
    ensure!(body.len() == MAX_FRAME_BYTES, "{}", body.len());
    let mut client = served.client().await?;
    let response = client.call(&largest).await?;
    ensure!(
        first_path(&response) == "general/errors/a.http",
        "{:?}",
        response.errors.first()
    );
    let larger = request("general/errors/a.http", &"x".repeat(MAX_FRAME_BYTES - empty + 1), &[]);
    let error = client
        .call(&larger)
        .await
        .err()
        .context("the client must reject an oversized request")?;
    ensure!(error.to_string().contains("8388609 bytes"), "{error}");
    is_open(&mut client).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn truncated_frame_gets_no_response() -> Result<()> {
    let mut served = served().await?;
    let whole = frame(&serde_json::to_vec(&request("general/errors/a.http", "", &[]))?)?;
    let mut broken = 0;
    for length in [1, 3, 4, 5, whole.len() - 1] {
        // One client half-closes the connection, and the other disconnects.
        let mut client = served.client().await?;
        client.send_bytes(&whole[..length]).await?;
        client.finish().await?;
        is_closed(client).await?;
        let mut client = served.client().await?;
        client.send_bytes(&whole[..length]).await?;
        drop(client);
        broken += 2;
    }
    // Complete requests whose clients disconnect without reading the response.
    for _ in 0..5 {
        let mut client = served.client().await?;
        client.send_bytes(&whole).await?;
        drop(client);
    }
    // A complete request followed by a half-close still gets a response.
    let mut client = served.client().await?;
    client.send_bytes(&whole).await?;
    client.finish().await?;
    ensure!(first_path(&client.receive().await?) == "general/errors/a.http");
    is_closed(client).await?;
    is_open(&mut served.client().await?).await?;
    served.wait_for_log("connection closed", 2 * 5 + 5 + 2).await;
    let stats: Value = served.stop().await?;
    ensure!(stats["broken"].as_u64().is_some_and(|count| count >= broken), "{stats}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn accepts_a_request_sent_byte_by_byte() -> Result<()> {
    let served = served().await?;
    let mut client = served.client().await?;
    let mut bytes = Vec::new();
    for path in ["general/errors/a.http", "general/errors/b.http"] {
        bytes.extend(frame(&serde_json::to_vec(&request(path, "", &[]))?)?);
    }
    for byte in bytes {
        client.send_bytes(&[byte]).await?;
        tokio::task::yield_now().await;
    }
    ensure!(first_path(&client.receive().await?) == "general/errors/a.http");
    ensure!(first_path(&client.receive().await?) == "general/errors/b.http");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn responds_to_pipelined_requests_in_order() -> Result<()> {
    let served = served().await?;
    let mut client = served.client().await?;
    let mut bytes = Vec::new();
    let path = |number: usize| format!("general/errors/{number}.http");
    for number in 0..300 {
        let body = match number % 3 {
            // Vary the sizes, so that a faster request could overtake a slower one.
            0 => serde_json::to_vec(&request(&path(number), &"x".repeat(number * 50), &[]))?,
            1 => serde_json::to_vec(&request(&path(number), "", &[]))?,
            _ => br#"{"protocol_version":1,"files":[]}"#.to_vec(),
        };
        bytes.extend(frame(&body)?);
    }
    // The requests and responses exceed the socket buffers, so read and write concurrently.
    let socket = served.socket().to_owned();
    let stream = tokio::net::UnixStream::connect(&socket).await?;
    let (mut reader, mut writer) = stream.into_split();
    let writing = tokio::spawn(async move {
        tokio::io::AsyncWriteExt::write_all(&mut writer, &bytes)
            .await
            .map(|()| writer)
    });
    let mut frames = haptic_protocol_v1::Frames::default();
    for number in 0..300 {
        let body = loop {
            if let Some(body) = frames.next_body()? {
                break body;
            }
            let count = tokio::io::AsyncReadExt::read_buf(&mut reader, frames.buffer()).await?;
            ensure!(count > 0, "the connection closed before response {number}");
        };
        let response: Response = serde_json::from_slice(&body)?;
        if number % 3 == 2 {
            ensure!(
                general_errors(&response) == ["'files' array must be non-empty"],
                "{number}: {response:?}"
            );
        } else {
            ensure!(first_path(&response) == path(number), "{number}: {response:?}");
        }
    }
    drop(writing.await??);
    is_open(&mut client).await
}
