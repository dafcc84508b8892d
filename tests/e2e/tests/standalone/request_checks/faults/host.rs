//! Runs the request host alone, and takes the roles of the agent and of HAProxy.

use std::{
    collections::BTreeMap,
    fs,
    io::{BufRead as _, BufReader, Read as _, Write as _},
    os::{
        fd::OwnedFd,
        unix::net::{UnixListener, UnixStream},
    },
    process::{Child, Command},
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{binary, request_plugin::RequestPlugin};
use serde_json::{Value, json};
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_mins(1);

pub(super) struct Host {
    pub(super) process: Child,
    pub(super) control: BufReader<UnixStream>,
    module: Value,
    directory: TempDir,
}

/// A connection on which frames are answered in any order.
pub(super) struct Spop(pub(super) UnixStream);

/// The variables of an acknowledgement. Integers are decimal text.
pub(super) type Variables = BTreeMap<String, String>;

// === impl Host ===

impl Host {
    /// Starts a host that has the guest `request`.
    pub(super) fn start(memory_bytes: u64) -> Result<Self> {
        let directory = tempfile::tempdir_in("/tmp")?;
        let (control, theirs) = UnixStream::pair()?;
        control.set_read_timeout(Some(TIMEOUT))?;
        let process = Command::new(binary())
            .args(["request-host", "--memory-bytes", &memory_bytes.to_string()])
            .env("HAPTIC_LOG", "error")
            .stdin(OwnedFd::from(theirs))
            .stdout(OwnedFd::from(UnixListener::bind(directory.path().join("spop"))?))
            .spawn()?;
        let plugin = RequestPlugin::new("guest")?.spec;
        let bytes = fs::read(
            plugin["module"]["file"]["path"]
                .as_str()
                .context("the guest has no path")?,
        )?;
        let mut host = Self {
            process,
            control: BufReader::new(control),
            module: plugin["sha256"].clone(),
            directory,
        };
        let add = json!({ "AddModule": { "sha256": host.module, "bytes": bytes.len() } });
        ensure!(host.command(&add, &bytes)? == "Done");
        ensure!(host.command(&json!("Listen"), &[])? == "Done");
        Ok(host)
    }

    pub(super) fn command(&mut self, command: &Value, payload: &[u8]) -> Result<Value> {
        self.control
            .get_mut()
            .write_all(&[command.to_string().as_bytes(), b"\n", payload].concat())?;
        let mut reply = String::new();
        self.control.read_line(&mut reply)?;
        serde_json::from_str(&reply).context("read the host's reply")
    }

    /// Sets a check of the guest, and returns the reply.
    pub(super) fn set(&mut self, id: &str, tenant: &str, timeout_ms: u64, settings: &Value) -> Result<Value> {
        let plugin = json!({
            "name": "guest", "module": self.module, "config": "{}", "memory_bytes": 1 << 30,
            "grants": { "clock": false, "random": false, "urls": [] }, "body_bytes": 0, "accepts_partial_body": false,
        });
        let spec = json!({
            "tenant": tenant, "owner": "Ingress/test", "kind": { "plugin": plugin }, "settings": settings,
            "secrets": {}, "timeout_ms": timeout_ms, "on_failure": "deny",
        });
        self.command(&json!({ "SetCheck": { "id": id, "spec": spec } }), &[])
    }

    pub(super) fn metrics(&mut self) -> Result<String> {
        Ok(self.command(&json!("Metrics"), &[])?["Metrics"]
            .as_str()
            .context("no metrics")?
            .to_owned())
    }

    pub(super) fn connect(&self) -> Result<Spop> {
        let mut spop = Spop(UnixStream::connect(self.directory.path().join("spop"))?);
        spop.0.set_read_timeout(Some(TIMEOUT))?;
        spop.write(1, 0, &[string(b"max-frame-size"), vec![3], integer(16_380)].concat())?;
        spop.read()?;
        Ok(spop)
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

// === impl Spop ===

impl Spop {
    pub(super) fn send(&mut self, stream: usize, checks: &str, target: &str, headers: &[(&str, &str)]) -> Result<()> {
        let fields = headers
            .iter()
            .chain(&[("", "")])
            .flat_map(|(name, value)| [name, value]);
        let block: Vec<u8> = fields.flat_map(|text| string(text.as_bytes())).collect();
        let mut payload = [string(b"check"), vec![3]].concat();
        for (name, value) in [
            ("checks", checks.as_bytes()),
            ("target", target.as_bytes()),
            ("headers", &block),
        ] {
            payload.extend([string(name.as_bytes()), vec![8], string(value)].concat());
        }
        self.write(3, stream, &payload)
    }

    /// Returns the next acknowledgement with the number of its stream.
    pub(super) fn receive(&mut self) -> Result<(usize, Variables)> {
        let frame = self.read()?;
        let mut rest = &frame[5..];
        let stream = take_integer(&mut rest);
        let _frame = take_integer(&mut rest);
        let mut variables = Variables::new();
        while rest.split_off(..3).is_some() {
            let name = take_string(&mut rest);
            let is_integer = rest.split_off_first() == Some(&3);
            variables.insert(
                name,
                if is_integer {
                    take_integer(&mut rest).to_string()
                } else {
                    take_string(&mut rest)
                },
            );
        }
        Ok((stream, variables))
    }

    /// Runs checks on a request without headers, and returns their outcomes.
    pub(super) fn outcome(&mut self, checks: &str, target: &str) -> Result<String> {
        self.send(1, checks, target, &[])?;
        self.receive()?
            .1
            .remove("log")
            .context("the acknowledgement has no log")
    }

    fn write(&mut self, kind: u8, stream: usize, payload: &[u8]) -> Result<()> {
        let frame = [&[kind, 0, 0, 0, 1], &integer(stream)[..], &[0], payload].concat();
        Ok(self
            .0
            .write_all(&[&u32::try_from(frame.len())?.to_be_bytes(), &frame[..]].concat())?)
    }

    fn read(&mut self) -> Result<Vec<u8>> {
        let mut length = [0; 4];
        self.0.read_exact(&mut length).context("read a frame")?;
        let mut frame = vec![0; u32::from_be_bytes(length).try_into()?];
        self.0.read_exact(&mut frame)?;
        Ok(frame)
    }
}

fn integer(mut number: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    loop {
        let (limit, bits) = if bytes.is_empty() { (240, 4) } else { (128, 7) };
        let Some(rest) = number.checked_sub(limit) else {
            return [bytes, vec![number.to_le_bytes()[0]]].concat();
        };
        bytes.push((number | limit).to_le_bytes()[0]);
        number = rest >> bits;
    }
}

fn string(bytes: &[u8]) -> Vec<u8> {
    [&integer(bytes.len()), bytes].concat()
}

fn take_integer(rest: &mut &[u8]) -> usize {
    let mut number = 0;
    let mut shift = 0;
    loop {
        let byte = usize::from(*rest.split_off_first().expect("the integer is complete"));
        number += byte << shift;
        if byte < if shift == 0 { 240 } else { 128 } {
            return number;
        }
        shift += if shift == 0 { 4 } else { 7 };
    }
}

fn take_string(rest: &mut &[u8]) -> String {
    let length = take_integer(rest);
    String::from_utf8_lossy(rest.split_off(..length).expect("the string is complete")).into_owned()
}
