//! Checks the transcript in the protocol v1 guide against a real server.

use std::fs;

use anyhow::{Context, Result, ensure};
use haptic_e2e::modules::plugin;
use haptic_protocol_v1::HEADER_BYTES;
use haptic_test_support::repository_path;
use serde_json::Value;

use super::server::{LIMITS, Server};

/// A message from the guide: its JSON value and the bytes of its frame.
struct Message {
    value: Value,
    frame: Vec<u8>,
}

fn messages() -> Result<Vec<Message>> {
    let path = repository_path("docs/reference/protocol-v1.md");
    let text = fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
    let transcript = text
        .split_once("\n## Example exchange\n")
        .context("heading not found")?
        .1;
    let transcript = transcript.split("\n## ").next().context("section not found")?;
    let blocks = transcript.split("\n```").collect::<Vec<_>>();
    // Prose alternates with code blocks, and the blocks alternate between JSON and hexadecimal.
    let blocks: Vec<&str> = blocks.into_iter().skip(1).step_by(2).collect();
    blocks
        .chunks(2)
        .map(|pair| {
            let [json, hexadecimal] = pair else {
                anyhow::bail!("each message needs two blocks")
            };
            let value = serde_json::from_str(json.strip_prefix("json\n").context("the first block must be JSON")?)?;
            let lines = hexadecimal
                .strip_prefix("text\n")
                .context("the second block must be text")?
                .lines();
            let mut frame = Vec::new();
            for line in lines {
                let digits: String = line.get(6..53).unwrap_or(line).split_whitespace().collect();
                frame.extend(hex::decode(&digits).with_context(|| format!("`{line}`"))?);
            }
            Ok(Message { value, frame })
        })
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn guide_transcript_matches_the_server() -> Result<()> {
    let messages = messages()?;
    ensure!(messages.len() == 2, "{} messages", messages.len());
    for Message { value, frame } in &messages {
        let (header, body) = frame.split_at(HEADER_BYTES);
        ensure!(header == u32::try_from(body.len())?.to_be_bytes());
        ensure!(serde_json::from_slice::<Value>(body)? == *value, "{value:#}");
    }
    let served = Server::start(&plugin("error-file"), &["--limits", LIMITS]).await?;
    let mut client = served.client().await?;
    for pair in messages.chunks(2) {
        let [request, response] = pair else {
            anyhow::bail!("each request needs a response")
        };
        client.send_bytes(&request.frame).await?;
        let body = client.receive_body().await?.context("no response")?;
        ensure!(
            body == response.frame[HEADER_BYTES..],
            "{}",
            String::from_utf8_lossy(&body)
        );
    }
    Ok(())
}
