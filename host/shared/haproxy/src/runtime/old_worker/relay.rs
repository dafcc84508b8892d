//! Sends commands to an old worker through the master, because the worker no longer listens on its own socket.

use std::{path::PathBuf, time::Duration};

use haptic_model::FilePath;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::UnixStream,
    time::timeout,
};

use crate::runtime::{
    MAX_RESPONSE_BYTES, RuntimeError, RuntimeResponse, SEVERITY,
    command::{PAUSE_THREADS, escaped},
    response,
};

/// Maximum size of a request with several commands. The master garbles a request that reaches the end of its buffer,
/// and may reserve half of that (seen on 3.0, 3.2 and 3.4).
const REQUEST_BYTES: usize = 8_000;
/// Bytes that each command gains: the worker's address, and the settings that the master inserts before it.
const COMMAND_OVERHEAD: usize = 48;

/// The path to one worker.
#[derive(Debug)]
pub(crate) struct Relay {
    pub(crate) socket: PathBuf,
    pub(crate) pid: u32,
    pub(crate) timeout: Duration,
}

/// A change to one entry.
#[derive(Clone, Copy)]
pub(super) enum Edit<'a> {
    Add {
        map: &'a FilePath,
        key: &'a str,
        value: &'a str,
    },
    Set {
        map: &'a FilePath,
        key: &'a str,
        value: &'a str,
    },
    Delete {
        map: &'a FilePath,
        key: &'a str,
    },
}

// === impl Relay ===

impl Relay {
    pub(super) async fn loaded_maps(&self) -> Result<Vec<FilePath>, RuntimeError> {
        Ok(response::names_in_parentheses(
            &self.query("show map".to_owned(), "# id").await?,
        ))
    }

    /// Returns the entries of a map, each on a line as `ADDRESS KEY VALUE`.
    pub(super) async fn dump(&self, map: &FilePath) -> Result<String, RuntimeError> {
        self.query(format!("show map {map}"), "").await
    }

    pub(super) async fn pause_threads(&self) -> Result<(), RuntimeError> {
        self.query(PAUSE_THREADS.to_owned(), "").await.map(drop)
    }

    pub(super) async fn edit(&self, edits: &[Edit<'_>]) -> Result<(), RuntimeError> {
        let commands: Vec<_> = edits.iter().map(Edit::command).collect();
        self.run(&commands).await
    }

    /// Atomically replaces the entries of a map. It sends no payload, which the master can garble without an error.
    pub(super) async fn replace(&self, map: &FilePath, entries: &[(&str, &str)]) -> Result<(), RuntimeError> {
        const CREATED: &str = "New version created: ";
        let created = self.query(format!("prepare map {map}"), CREATED).await?;
        let version = created[CREATED.len()..].trim();
        let add = |(key, value): &(&str, &str)| format!("add map @{version} {map} {} {}", escaped(key), escaped(value));
        let commands: Vec<_> = entries.iter().map(add).collect();
        self.run(&commands).await?;
        self.run(&[format!("commit map @{version} {map}")]).await
    }

    /// Runs a command whose response starts with `start`.
    pub(crate) async fn query(&self, command: String, start: &str) -> Result<String, RuntimeError> {
        let response = self.send(std::slice::from_ref(&command)).await?.remove(0);
        if response.failed() || !response.text.starts_with(start) {
            return Err(response.to_error(&command));
        }
        Ok(response.text)
    }

    /// Runs commands that print nothing on success.
    async fn run(&self, commands: &[String]) -> Result<(), RuntimeError> {
        for batch in batches(commands) {
            let responses = self.send(batch).await?;
            if let Some((command, response)) = batch.iter().zip(responses).find(|(_, response)| !response.is_empty()) {
                return Err(response.to_error(command));
            }
        }
        Ok(())
    }

    /// Runs all commands, even if some fail, and returns one response for each.
    pub(crate) async fn attempt(&self, commands: &[String]) -> Result<Vec<RuntimeResponse>, RuntimeError> {
        let mut responses = Vec::with_capacity(commands.len());
        for batch in batches(commands) {
            responses.extend(self.send(batch).await?);
        }
        Ok(responses)
    }

    /// Sends at least one command, and returns one response for each.
    async fn send(&self, commands: &[String]) -> Result<Vec<RuntimeResponse>, RuntimeError> {
        let separator = format!(";@!{} ", self.pid);
        let line = format!("{SEVERITY}{separator}{}\n", commands.join(&separator));
        let mut text = Vec::new();
        let exchange = async {
            let mut stream = UnixStream::connect(&self.socket).await?;
            stream.write_all(line.as_bytes()).await?;
            // The master closes a connection only after the client has.
            stream.shutdown().await?;
            stream.take(MAX_RESPONSE_BYTES).read_to_end(&mut text).await
        };
        timeout(self.timeout, exchange)
            .await
            .map_err(|_| RuntimeError::Timeout {
                socket: self.socket.clone(),
                limit: self.timeout,
            })?
            .map_err(|source| RuntimeError::Socket {
                socket: self.socket.clone(),
                source,
            })?;
        let responses = response::frames(&String::from_utf8_lossy(&text));
        if responses.len() != commands.len() {
            let first = response::without_entry(&commands[0]).to_owned();
            return Err(RuntimeError::Unframed {
                expected: commands.len(),
                got: responses.len(),
                first,
            });
        }
        Ok(responses)
    }
}

/// Splits commands into requests that the master can relay.
fn batches(mut commands: &[String]) -> Vec<&[String]> {
    let mut batches = Vec::new();
    while !commands.is_empty() {
        let mut bytes = 0;
        let fits = |command: &&String| {
            bytes += command.len() + COMMAND_OVERHEAD;
            bytes <= REQUEST_BYTES
        };
        let (batch, rest) = commands.split_at(commands.iter().take_while(fits).count().max(1));
        batches.push(batch);
        commands = rest;
    }
    batches
}

// === impl Edit ===

impl Edit<'_> {
    pub(super) fn key(&self) -> &str {
        let (Self::Add { key, .. } | Self::Set { key, .. } | Self::Delete { key, .. }) = self;
        key
    }

    fn command(&self) -> String {
        match self {
            Self::Add { map, key, value } => format!("add map {map} {} {}", escaped(key), escaped(value)),
            Self::Set { map, key, value } => format!("set map {map} {} {}", escaped(key), escaped(value)),
            Self::Delete { map, key } => format!("del map {map} {}", escaped(key)),
        }
    }
}
