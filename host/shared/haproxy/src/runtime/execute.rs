//! Executes operations: simple commands in batches, and those that need a payload or an intermediate response
//! individually.

use std::{
    collections::{BTreeSet, HashMap, HashSet},
    path::{Path, PathBuf},
};

use haptic_model::{CrtListEntry, FilePath, MinorVersion, Op};

use crate::{
    runtime::{
        BATCH_BYTES, Deletion, DeletionState, Executed, RuntimeClient, RuntimeError, RuntimeResponse, check_token,
        command::{
            Command, PAUSE_THREADS, Phase, crt_list_add, map_add, map_chunks, map_del, pattern_adds, phase, simple,
        },
        limits::check_command,
        lines,
    },
    version::DYNAMIC_BACKENDS,
};

/// Maximum number of duplicates of one key to delete individually.
const MAX_DUPLICATES: usize = 64;
/// Maximum number of deletions per request. Each deletion pauses all threads of the worker.
const MAX_DELETIONS: usize = 50;
/// The response to `del backend` starts with the thread's earlier messages, and lacks its result if they fill 1 KiB.
/// Repeating the command shows whether the backend is gone, which the agent must know before it reuses the name.
const DELETION_REPEATS: usize = 3;

/// The line numbers of a crt-list in the worker, by certificate and names.
type LineNumbers = HashMap<String, BTreeSet<u32>>;

/// A TLS store that is updated with `set` and `commit`. Each store has one process-wide transaction.
#[derive(Clone, Copy, Debug)]
enum Store {
    Cert,
    Ca,
    Crl,
}

struct ScriptRun<'a> {
    client: &'a RuntimeClient,
    version: MinorVersion,
    base_dir: &'a Path,
    batch: Vec<Command>,
    batch_bytes: usize,
    phase: Option<Phase>,
    /// Keys that an earlier operation of this run touched.
    touched: HashSet<(FilePath, String)>,
    /// Deletions of keys that may have duplicates.
    deleted: Vec<Command>,
    /// The crt-lists that this run has read since it last added to them.
    crt_lists: HashMap<FilePath, LineNumbers>,
    done: Executed,
}

pub(crate) async fn run(
    client: &RuntimeClient,
    version: MinorVersion,
    ops: &[Op],
    base_dir: &Path,
) -> Result<Executed, RuntimeError> {
    let mut run = ScriptRun {
        client,
        version,
        base_dir,
        batch: Vec::new(),
        batch_bytes: 0,
        phase: None,
        touched: HashSet::new(),
        deleted: Vec::new(),
        crt_lists: HashMap::new(),
        done: Executed::default(),
    };
    for op in ops {
        run.op(op).await?;
        run.done.ops += 1;
    }
    run.flush().await?;
    Ok(run.done)
}

pub(crate) async fn try_delete(
    client: &RuntimeClient,
    deletions: &[Deletion],
) -> Result<Vec<DeletionState>, RuntimeError> {
    let mut commands = Vec::with_capacity(deletions.len());
    for deletion in deletions {
        commands.push(match deletion {
            Deletion::Server { backend, server, .. } => {
                format!("del server {}/{}", check_token(backend)?, check_token(server)?)
            }
            Deletion::Backend { name, .. } => format!("del backend {}", check_token(name)?),
        });
    }
    let longest = commands.iter().map(String::len).max().unwrap_or_default();
    let size = (BATCH_BYTES / (longest + 1)).clamp(1, MAX_DELETIONS);
    let mut states = Vec::with_capacity(commands.len());
    for (deletions, commands) in deletions.chunks(size).zip(commands.chunks(size)) {
        let mut result = send_deletions(client, deletions, commands).await;
        for _ in 0..DELETION_REPEATS {
            if matches!(
                result,
                Err(RuntimeError::Rejected { .. } | RuntimeError::Unframed { .. })
            ) {
                result = send_deletions(client, deletions, commands).await;
            }
        }
        states.extend(result?);
    }
    Ok(states)
}

async fn send_deletions(
    client: &RuntimeClient,
    deletions: &[Deletion],
    commands: &[String],
) -> Result<Vec<DeletionState>, RuntimeError> {
    let responses = client.send(commands, None).await?;
    let results = deletions.iter().zip(commands).zip(&responses);
    results
        .map(|((deletion, command), response)| {
            deletion_state(deletion, response).ok_or_else(|| response.to_error(command))
        })
        .collect()
}

/// Classifies the response to a deletion. Returns `None` for an unrecognised response.
fn deletion_state(deletion: &Deletion, response: &RuntimeResponse) -> Option<DeletionState> {
    let last = response.text.lines().next_back().unwrap_or_default();
    let gone = match deletion {
        Deletion::Server { .. } => ["Server deleted.", "No such server.", "No such backend."],
        Deletion::Backend { .. } => ["Backend deleted.", "No such backend.", "No such backend."],
    };
    let waiting = [
        "Server still has connections",
        "Only servers in maintenance mode",
        "Backend must be unpublished",
        "Only a backend without server",
    ];
    if gone.contains(&last) {
        return Some(DeletionState::Gone);
    }
    if waiting.iter().any(|text| last.starts_with(text)) || response.text.contains("still has") {
        return Some(DeletionState::Waiting);
    }
    response.failed().then_some(DeletionState::Stuck)
}

// === impl ScriptRun ===

impl ScriptRun<'_> {
    async fn op(&mut self, op: &Op) -> Result<(), RuntimeError> {
        let phase = phase(op);
        if self.phase.is_some_and(|before| before != phase) {
            self.flush().await?;
        }
        self.phase = Some(phase);
        if let Some(commands) = simple(op)? {
            for command in commands {
                self.push(command).await?;
            }
        }
        self.done.deferred.extend(Deletion::from_op(op));
        match op {
            Op::BackendDel { name, .. } => _ = check_token(name)?,
            Op::MapAdd { map, key, value } => {
                // An existing entry with the same key would shadow the new one, so delete the key before first adding
                // it.
                if self.touched.insert((map.clone(), key.to_string())) {
                    self.push(map_del(map, key)?).await?;
                }
                self.push(map_add(map, key, value)?).await?;
            }
            Op::MapSet { map, key, .. } => {
                self.touched.insert((map.clone(), key.to_string()));
            }
            Op::MapDel { map, key } => {
                self.touched.insert((map.clone(), key.to_string()));
                let command = map_del(map, key)?;
                if self.version >= DYNAMIC_BACKENDS {
                    self.deleted.push(command.clone());
                }
                self.push(command).await?;
            }
            Op::MapReplace { map } => self.replace_map(map, &self.read(map)?).await?,
            Op::MapRetain { map } => self.retain_map(map).await?,
            Op::PatternReplace { file } => self.replace_patterns(file).await?,
            Op::CertNew { certificate } => {
                self.new_certificate(certificate).await?;
                self.set_store(Store::Cert, certificate).await?;
            }
            Op::CertSet { certificate } => self.set_store(Store::Cert, certificate).await?,
            Op::CaSet { file } => self.set_store(Store::Ca, file).await?,
            Op::CrlSet { file } => self.set_store(Store::Crl, file).await?,
            Op::CrtListAdd { list, entry } => self.add_crt_list_entry(list, entry).await?,
            Op::CrtListDel { list, certificate } => self.del_crt_list_entries(list, certificate).await?,
            Op::CrtListDelEntry { list, entry } => self.del_crt_list_entry(list, entry).await?,
            Op::Barrier => self.barrier().await?,
            _ => {}
        }
        Ok(())
    }

    /// Waits for the earlier commands, and then for every thread to finish its current task.
    async fn barrier(&mut self) -> Result<(), RuntimeError> {
        self.flush().await?;
        let response = self.client.send_one(PAUSE_THREADS).await?;
        if response.failed() {
            Err(response.to_error(PAUSE_THREADS))
        } else {
            Ok(())
        }
    }

    async fn push(&mut self, command: Command) -> Result<(), RuntimeError> {
        check_command(&command.line)?;
        let bytes = command.line.len() + 1;
        if self.batch_bytes + bytes > BATCH_BYTES {
            self.flush().await?;
        }
        self.batch_bytes += bytes;
        self.batch.push(command);
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), RuntimeError> {
        self.batch_bytes = 0;
        let batch = std::mem::take(&mut self.batch);
        if !batch.is_empty() {
            let lines: Vec<String> = batch.iter().map(|command| command.line.clone()).collect();
            let responses = self.client.send(&lines, None).await?;
            for (command, response) in batch.iter().zip(&responses) {
                command.check(response)?;
            }
        }
        for command in std::mem::take(&mut self.deleted) {
            self.delete_duplicates(&command).await?;
        }
        Ok(())
    }

    /// Repeats a deletion until the key is gone. From HAProxy 3.4 on, `del map` deletes only one of several equal keys.
    async fn delete_duplicates(&self, command: &Command) -> Result<(), RuntimeError> {
        for _ in 0..MAX_DUPLICATES {
            let response = self.client.send_one(&command.line).await?;
            command.check(&response)?;
            if !response.is_empty() {
                return Ok(());
            }
        }
        let response = RuntimeResponse {
            severity: None,
            text: format!("more than {MAX_DUPLICATES} entries have the same key"),
        };
        Err(response.to_error(&command.line))
    }

    /// Sends one command in its own request, with an optional payload.
    async fn send_single(&mut self, command: &Command, payload: Option<&str>) -> Result<(), RuntimeError> {
        self.flush().await?;
        let responses = self.client.send(std::slice::from_ref(&command.line), payload).await?;
        responses.iter().try_for_each(|response| command.check(response))
    }

    async fn retain_map(&mut self, map: &FilePath) -> Result<(), RuntimeError> {
        self.flush().await?;
        let content = self.read(map)?;
        let show = format!("show map {map}");
        let dump = self.client.send_one(&show).await?;
        if dump.failed() {
            return Err(dump.to_error(&show));
        }
        let wanted: HashSet<_> = lines::map_entries(&content).collect();
        let (kept, deleted): (Vec<_>, Vec<_>) =
            lines::dumped_entries(&dump.text).partition(|entry| wanted.contains(entry));
        if deleted.is_empty() {
            return Ok(());
        }
        // Without the indentation, a key that starts with `#` would be a comment.
        let kept: String = kept
            .into_iter()
            .flat_map(|(key, value)| [" ", key, " ", value, "\n"])
            .collect();
        self.replace_map(map, &kept).await
    }

    async fn replace_map(&mut self, map: &FilePath, content: &str) -> Result<(), RuntimeError> {
        let version = self.prepare("map", map).await?;
        let add = Command::silent(format!("add map @{version} {map}"));
        for chunk in map_chunks(content, &add.line)? {
            self.send_single(&add, Some(&chunk)).await?;
        }
        self.send_single(&Command::silent(format!("commit map @{version} {map}")), None)
            .await
    }

    async fn replace_patterns(&mut self, file: &FilePath) -> Result<(), RuntimeError> {
        let content = self.read(file)?;
        let version = self.prepare("acl", file).await?;
        for command in pattern_adds(&content, version, file) {
            self.push(command).await?;
        }
        self.send_single(&Command::silent(format!("commit acl @{version} {file}")), None)
            .await
    }

    /// Starts a new version of a map or ACL, which requests do not see until it is committed.
    async fn prepare(&mut self, kind: &str, file: &FilePath) -> Result<u32, RuntimeError> {
        self.flush().await?;
        let prepare = format!("prepare {kind} {file}");
        let response = self.client.send_one(&prepare).await?;
        let version = response
            .text
            .strip_prefix("New version created: ")
            .and_then(|number| number.trim().parse().ok());
        version.ok_or_else(|| response.to_error(&prepare))
    }

    async fn new_certificate(&mut self, certificate: &FilePath) -> Result<(), RuntimeError> {
        self.flush().await?;
        let line = format!("new ssl cert {certificate}");
        let response = self.client.send_one(&line).await?;
        let ok = response.text.starts_with("New empty certificate store") || response.text.ends_with("already exists!");
        if ok { Ok(()) } else { Err(response.to_error(&line)) }
    }

    /// Updates a TLS file with `set` and `commit`. The transaction is aborted on any failure, because a stale one would
    /// block all others for that store.
    async fn set_store(&mut self, store: Store, file: &FilePath) -> Result<(), RuntimeError> {
        self.flush().await?;
        let content = self.read(file)?;
        let word = store.word();
        let set = Command::expecting(format!("set ssl {word} {file}"), store.transaction());
        let commit = Command::expecting(format!("commit ssl {word} {file}"), "Success!");
        let result = match self.send_single(&set, Some(&content)).await {
            Ok(()) => self.send_single(&commit, None).await,
            failed => failed,
        };
        if result.is_err() {
            // Ignore the response: the abort fails harmlessly if there is no transaction, and the original error is the
            // one to report.
            let _ = self.client.send_one(&format!("abort ssl {word} {file}")).await;
        }
        result
    }

    async fn add_crt_list_entry(&mut self, list: &FilePath, entry: &CrtListEntry) -> Result<(), RuntimeError> {
        let (command, payload) = crt_list_add(list, entry)?;
        self.crt_lists.remove(list);
        self.send_single(&command, Some(&payload)).await
    }

    /// Deletes an entry by its line number, which only the worker knows.
    async fn del_crt_list_entry(&mut self, list: &FilePath, entry: &CrtListEntry) -> Result<(), RuntimeError> {
        let show = format!("show ssl crt-list -n {list}");
        if !self.crt_lists.contains_key(list) {
            self.flush().await?;
            let response = self.client.send_one(&show).await?;
            self.crt_lists.insert(list.clone(), line_numbers(&response.text));
        }
        let key = format!("{} {}", entry.certificate, entry.sni.join(" "));
        let Some(number) = self
            .crt_lists
            .get_mut(list)
            .and_then(|numbers| numbers.get_mut(&key)?.pop_first())
        else {
            let text = format!("the list has no entry of {} with the expected names", entry.certificate);
            return Err(RuntimeResponse { severity: None, text }.to_error(&show));
        };
        self.push(Command::expecting(
            format!("del ssl crt-list {list} {}:{number}", entry.certificate),
            "Entry '",
        ))
        .await
    }

    async fn del_crt_list_entries(&mut self, list: &FilePath, certificate: &FilePath) -> Result<(), RuntimeError> {
        self.flush().await?;
        let line = format!("del ssl crt-list {list} {certificate}");
        let response = self.client.send_one(&line).await?;
        let lines = ambiguous_line_numbers(&response.text);
        if lines.is_empty() {
            return Command::expecting(line.clone(), "Entry '").check(&response);
        }
        for number in lines {
            let command = Command::expecting(format!("{line}:{number}"), "Entry '");
            self.send_single(&command, None).await?;
        }
        Ok(())
    }

    fn read(&self, file: &FilePath) -> Result<String, RuntimeError> {
        let path: PathBuf = self.base_dir.join(file.as_str());
        std::fs::read_to_string(&path).map_err(|source| RuntimeError::File { path, source })
    }
}

// === impl Store ===

impl Store {
    fn word(self) -> &'static str {
        match self {
            Self::Cert => "cert",
            Self::Ca => "ca-file",
            Self::Crl => "crl-file",
        }
    }

    /// Returns the prefix of `Transaction created for …` and `Transaction updated for …`, whose capitalization differs
    /// between stores.
    fn transaction(self) -> &'static str {
        match self {
            Self::Cert => "Transaction ",
            Self::Ca | Self::Crl => "transaction ",
        }
    }
}

/// Parses the output of `show ssl crt-list -n`. Options are skipped because HAProxy reformats them.
fn line_numbers(text: &str) -> LineNumbers {
    let mut numbers = LineNumbers::new();
    for line in lines::crt_list(text) {
        if let Some((certificate, number)) = line.certificate.rsplit_once(':') {
            numbers
                .entry(format!("{certificate} {}", line.sni.join(" ")))
                .or_default()
                .extend(number.parse::<u32>());
        }
    }
    numbers
}

/// Parses the line numbers in `… please specify a line number preceded by colons (3, 4)!`.
fn ambiguous_line_numbers(text: &str) -> Vec<u32> {
    let Some((_, rest)) = text.split_once("line number preceded by colons (") else {
        return Vec::new();
    };
    let Some((numbers, _)) = rest.split_once(')') else {
        return Vec::new();
    };
    numbers
        .split(',')
        .filter_map(|number| number.trim().parse().ok())
        .collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn parses_the_line_numbers_of_a_certificate_with_several_entries() {
        assert_eq!(
            ambiguous_line_numbers("… please specify a line number preceded by colons (3, 4, 5)!"),
            [3, 4, 5]
        );
        assert_eq!(
            ambiguous_line_numbers("Entry 'x' deleted in crtlist 'y'!"),
            [] as [u32; 0]
        );
    }

    #[test]
    fn distinguishes_waiting_completed_and_stuck_deletions() {
        let server = Deletion::Server {
            backend: "b".to_owned(),
            server: "s".to_owned(),
            keywords: None,
        };
        let state = |text: &str| {
            deletion_state(
                &server,
                &RuntimeResponse {
                    severity: Some(3),
                    text: text.to_owned(),
                },
            )
        };
        let held = "Server still has connections attached to it, cannot remove it.";
        assert_eq!(state(held), Some(DeletionState::Waiting));
        assert_eq!(state("No such server."), Some(DeletionState::Gone));
        let used = "This server cannot be removed at runtime due to other configuration elements pointing to it.";
        assert_eq!(state(used), Some(DeletionState::Stuck));
    }
}
