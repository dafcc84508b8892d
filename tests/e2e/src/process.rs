use std::{
    collections::BTreeMap,
    fs,
    io::{BufRead, BufReader, Read},
    net::SocketAddr,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    sync::Arc,
    thread,
    time::Duration,
};

use anyhow::{Context, Result};
use haptic_test_support::{binary, tools};
use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::{HaproxyBuild, ProcessTable, Shop, eventually, get, haproxy::run_command, within};

/// Options for starting haptic.
#[derive(Default)]
pub struct RunOptions {
    pub once: bool,
    /// The listen address of the status page, which is disabled by default.
    pub debug: Option<SocketAddr>,
    /// Additional command-line arguments.
    pub arguments: Vec<String>,
    /// Additional environment variables.
    pub environment: Vec<(&'static str, String)>,
    /// Another binary than the one under test.
    pub program: Option<PathBuf>,
    /// A command that ends by executing its further arguments, which are haptic and its own.
    pub launcher: Vec<&'static str>,
}

/// A running `haptic run --standalone` and its captured output.
pub struct Haptic {
    child: Child,
    state: PathBuf,
    lines: Arc<Mutex<Vec<String>>>,
    /// Whether HAProxy keeps running after this value is dropped.
    leave_haproxy: bool,
}

/// The timeout for a shutdown, including the drain.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
const STATUSES: [&str; 4] = ["config", "pods", "objects", "plugins"];
/// The number of log lines printed when a test fails.
const LOG_TAIL_LINES: usize = 120;

// === impl RunOptions ===

impl RunOptions {
    /// Returns the options that start the binary from `make previous-release`.
    pub fn previous_release() -> Self {
        Self {
            program: Some(tools::directory("previous-release").join("haptic")),
            ..Self::default()
        }
    }
}

// === impl Haptic ===

impl Haptic {
    pub fn start(shop: &Shop, haproxy: &HaproxyBuild, run: RunOptions) -> Result<Self> {
        shop.link_plugin_cache()?;
        let haptic = run.program.unwrap_or_else(binary);
        let mut command = Command::new(&haptic);
        if let [program, arguments @ ..] = run.launcher.as_slice() {
            command = Command::new(program);
            command.args(arguments).arg(&haptic);
        }
        command.arg("run");
        for directory in ["common", "standalone"] {
            command.arg("--standalone").arg(shop.manifests().join(directory));
        }
        command
            .arg("--haproxy")
            .arg(&haproxy.path)
            .arg("--state")
            .arg(shop.state())
            .args(["--log-format", "json"]);
        if run.once {
            command.arg("--once");
        }
        if let Some(address) = run.debug {
            command.arg("--debug-listen").arg(address.to_string());
        }
        command.args(run.arguments);
        command
            .envs(run.environment)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = command.spawn().with_context(|| format!("start {}", haptic.display()))?;
        let lines = Arc::new(Mutex::new(Vec::new()));
        let outputs: [Option<Box<dyn Read + Send>>; 2] = [
            child.stdout.take().map(|pipe| Box::new(pipe) as _),
            child.stderr.take().map(|pipe| Box::new(pipe) as _),
        ];
        for output in outputs.into_iter().flatten() {
            let lines = lines.clone();
            // The thread exits when the pipe closes.
            thread::spawn(move || {
                for line in BufReader::new(output).lines().map_while(Result::ok) {
                    lines.lock().push(line);
                }
            });
        }
        Ok(Self {
            child,
            state: shop.state(),
            lines,
            leave_haproxy: false,
        })
    }

    /// Starts haptic and waits until both of the shop's services respond.
    pub async fn serve(shop: &Shop, haproxy: &HaproxyBuild) -> Result<Self> {
        let mut haptic = Self::start(shop, haproxy, RunOptions::default())?;
        haptic.wait_until_served(shop).await;
        Ok(haptic)
    }

    pub async fn wait_until_served(&mut self, shop: &Shop) {
        for target in Shop::targets() {
            let description = format!("a response from {} on {}", target.host, shop.http());
            within(Duration::from_mins(1), &description, async || {
                if let Ok(Some(status)) = self.child.try_wait() {
                    panic!(
                        "haptic exited with {status} before serving traffic:\n{}",
                        self.lines().join("\n")
                    );
                }
                let response = get(shop.http(), &target.host, "/").await.ok()?;
                response
                    .served_by()
                    .filter(|name| name.starts_with(&target.served_by))
                    .map(|_| ())
            })
            .await;
        }
    }

    pub fn pid(&self) -> i32 {
        i32::try_from(self.child.id()).expect("a PID fits in an i32")
    }

    /// Returns HAProxy's current processes.
    pub fn processes(&self) -> Result<ProcessTable> {
        ProcessTable::read(&self.state.join("run/master.sock"))
    }

    /// Sends a command to the worker's runtime socket.
    pub fn worker(&self, command: &str) -> Result<String> {
        run_command(&self.state.join("run/worker.sock"), command)
    }

    /// Returns all output so far.
    pub fn lines(&self) -> Vec<String> {
        self.lines.lock().clone()
    }

    /// Returns the output lines, after the first `skip`, that contain all the given strings.
    pub fn lines_with(&self, skip: usize, needles: &[&str]) -> Vec<String> {
        let lines = self.lines.lock();
        lines
            .iter()
            .skip(skip)
            .filter(|line| needles.iter().all(|word| line.contains(word)))
            .cloned()
            .collect()
    }

    /// Waits for a log line after the first `skip`, or an entry of a status file, that contains all the given strings,
    /// and returns it.
    ///
    /// The strings must occur together, because an operator should find everything in one message.
    pub async fn wait_for_message(&self, skip: usize, needles: &[&str]) -> String {
        let description = format!("a log line or status entry that contains {needles:?}");
        eventually(&description, async || {
            let statuses = STATUSES.iter().flat_map(|name| list_entries(&self.status_text(name)));
            self.lines()
                .into_iter()
                .skip(skip)
                .chain(statuses)
                .find(|line| needles.iter().all(|word| line.contains(word)))
        })
        .await
    }

    /// Reads the status file `config`, `pods`, `objects` or `plugins`. Returns an empty string if it does not exist
    /// yet.
    pub fn status_text(&self, name: &str) -> String {
        fs::read_to_string(self.state.join("status").join(format!("{name}.yaml"))).unwrap_or_default()
    }

    /// Parses a status file, which must be a complete YAML document at all times.
    pub fn status(&self, name: &str) -> Result<Value> {
        serde_norway::from_str(&self.status_text(name)).with_context(|| format!("parse the status file {name}"))
    }

    /// Returns the plan of the newest render, if the status reports that HAProxy runs it.
    pub fn deployed_plan(&self) -> Option<String> {
        let config = self.status("config").ok()?;
        let pods = self.status("pods").ok()?;
        let pod = &pods["local"];
        let plan = &config["observedPlan"];
        let is_deployed = pod["outcome"] == "serving" && pod["appliedPlan"] == *plan && pod["runningPlan"] == *plan;
        plan.as_str().filter(|_| is_deployed).map(str::to_owned)
    }

    /// Waits until HAProxy runs the newest render, and returns its plan. `previous` is the plan before a change.
    pub async fn wait_until_deployed(&self, previous: Option<&str>) -> String {
        let is_new = |plan: &String| Some(plan.as_str()) != previous;
        eventually("the newest render to be deployed", async || {
            self.deployed_plan().filter(is_new)
        })
        .await
    }

    /// Returns every file of the set that HAProxy loads, by path.
    pub fn file_set(&self) -> Result<BTreeMap<PathBuf, Vec<u8>>> {
        let base = self.state.join("haproxy");
        let mut set = BTreeMap::new();
        collect(&base, &base, &mut set)?;
        Ok(set)
    }

    pub fn config(&self) -> Result<String> {
        fs::read_to_string(self.state.join("haproxy/haproxy.cfg")).context("read haproxy.cfg")
    }

    /// Sends SIGTERM to haptic and waits for it to exit.
    pub async fn stop(&mut self) -> ExitStatus {
        signal(self.pid(), Signal::TERM);
        self.wait_for_exit().await
    }

    pub async fn wait_for_exit(&mut self) -> ExitStatus {
        let child = &mut self.child;
        within(STOP_TIMEOUT, "haptic to exit", async || child.try_wait().ok().flatten())
            .await
            .0
    }

    /// Kills haptic with SIGKILL. HAProxy keeps running, so that the next haptic process can adopt it.
    pub async fn kill(mut self) {
        self.leave_haproxy = true;
        signal(self.pid(), Signal::KILL);
        self.wait_for_exit().await;
    }
}

impl Drop for Haptic {
    fn drop(&mut self) {
        #[allow(clippy::print_stderr, reason = "the log belongs in the output of the failed test")]
        if thread::panicking() {
            // A test that polls HAProxy would fill the tail with access log lines.
            let all = self.lines.lock();
            let lines: Vec<_> = all.iter().filter(|line| !line.starts_with(r#"{"time":"#)).collect();
            for line in &lines[lines.len().saturating_sub(LOG_TAIL_LINES)..] {
                eprintln!("haptic: {line}");
            }
        }
        if let Ok(None) = self.child.try_wait() {
            signal(self.pid(), Signal::KILL);
            let _ = self.child.wait();
        }
        // HAProxy survives a killed haptic by design, so stop it when the test is over.
        let haproxy = if self.leave_haproxy && !thread::panicking() {
            Vec::new()
        } else {
            find_processes(&self.state)
        };
        for pid in haproxy {
            signal(pid, Signal::KILL);
        }
    }
}

/// Returns whether the process exists and is not a zombie.
pub fn is_alive(pid: i32) -> bool {
    fs::read_to_string(format!("/proc/{pid}/stat")).is_ok_and(|stat| {
        !stat
            .rsplit(')')
            .next()
            .unwrap_or_default()
            .trim_start()
            .starts_with('Z')
    })
}

/// Kills the processes, such as a leftover HAProxy, whose command line contains a directory that only one test uses.
pub fn stop_directory_processes(directory: &Path) {
    for pid in find_processes(directory) {
        signal(pid, Signal::KILL);
    }
}

/// Signals a process that this test started, unless it has already exited.
fn signal(pid: i32, signal: Signal) {
    if let Some(pid) = Pid::from_raw(pid) {
        let _ = kill_process(pid, signal);
    }
}

/// Finds the processes whose command line contains the state directory, which is unique to the test.
fn find_processes(state: &Path) -> Vec<i32> {
    let needle = state.to_string_lossy().into_owned();
    let Ok(entries) = fs::read_dir("/proc") else {
        return Vec::new();
    };
    entries
        .flatten()
        .filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok())
        .filter(|pid| {
            fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|line| String::from_utf8_lossy(&line).contains(&needle))
        })
        .collect()
}

/// Joins each list entry of a YAML text into one line.
fn list_entries(text: &str) -> Vec<String> {
    let mut found: Vec<String> = Vec::new();
    for line in text.lines() {
        match found.last_mut() {
            Some(last) if !line.trim_start().starts_with("- ") => {
                last.push(' ');
                last.push_str(line.trim());
            }
            _ => found.push(line.trim().to_owned()),
        }
    }
    found
}

fn collect(base: &Path, directory: &Path, set: &mut BTreeMap<PathBuf, Vec<u8>>) -> Result<()> {
    for entry in fs::read_dir(directory).with_context(|| format!("list {}", directory.display()))? {
        let path = entry.with_context(|| format!("list {}", directory.display()))?.path();
        let relative = path
            .strip_prefix(base)
            .expect("the path is under the base directory")
            .to_owned();
        // Skip the agent's own records. Their names start with a dot, unlike any file of the set.
        if relative
            .components()
            .any(|part| part.as_os_str().to_string_lossy().starts_with('.'))
        {
            continue;
        }
        if path.is_dir() {
            collect(base, &path, set)?;
        } else {
            let content = fs::read(&path).with_context(|| format!("read {}", path.display()))?;
            set.insert(relative, content);
        }
    }
    Ok(())
}
