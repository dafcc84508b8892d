//! The bodies that do not fit into a frame. The agent passes each one before HAProxy refers to it, and limits their size.

use std::{collections::HashMap, io};

use haptic_request_api::control::Upload;
use parking_lot::Mutex;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::UnixStream,
    sync::oneshot,
};

#[derive(Default)]
pub(crate) struct Uploads(Mutex<HashMap<String, StoredBody>>);

struct StoredBody {
    content: Vec<u8>,
    is_complete: bool,
    /// Dropping it closes the agent's connection, which frees the tenant's budget.
    _connection: oneshot::Sender<()>,
}

impl Uploads {
    /// Reads one body, and keeps it until a check takes it or the agent closes the connection.
    pub(crate) async fn receive(&self, stream: UnixStream) -> io::Result<()> {
        let mut stream = BufReader::new(stream);
        let mut line = Vec::new();
        stream.read_until(b'\n', &mut line).await?;
        let Upload {
            ticket,
            bytes,
            is_complete,
        } = serde_json::from_slice(&line)?;
        let mut content = vec![0; bytes];
        stream.read_exact(&mut content).await?;
        let (connection, taken) = oneshot::channel();
        self.0.lock().insert(
            ticket.clone(),
            StoredBody {
                content,
                is_complete,
                _connection: connection,
            },
        );
        if stream.write_u8(0).await.is_ok() {
            tokio::select! {
                _ = taken => {}
                _ = stream.read_u8() => {}
            }
        }
        self.0.lock().remove(&ticket);
        Ok(())
    }

    /// Returns a body, and whether it is complete.
    pub(crate) fn take(&self, ticket: &str) -> Option<(Vec<u8>, bool)> {
        self.0
            .lock()
            .remove(ticket)
            .map(|body| (body.content, body.is_complete))
    }

    /// Like [`Self::take`], but keeps the body for later checks.
    pub(crate) fn copy(&self, ticket: &str) -> Option<(Vec<u8>, bool)> {
        self.0
            .lock()
            .get(ticket)
            .map(|body| (body.content.clone(), body.is_complete))
    }
}
