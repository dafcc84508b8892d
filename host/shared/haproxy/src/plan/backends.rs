//! Diffs backends and their servers.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use haptic_model::{
    BackendRecord, FileKind, FilePath, Keyword, Op, Plan, ReasonCode, ServerAddress, ServerRecord, ServerState,
    profile,
    servers::{ServerDefaults, server_references},
};

use crate::{
    plan::{DiffInput, is_safe_token, keywords, script::Script, sections::ChangedBackends, server_order},
    version::DYNAMIC_BACKENDS,
};

/// HAProxy loads these CAs at every start, for its HTTP client. If the `httpclient.ssl` settings prevent that,
/// `add server` fails and the agent reloads.
const SYSTEM_CA: &str = "@system-ca";

/// The client certificates of the servers that this diff adds and removes.
#[derive(Default)]
pub(super) struct ServerCertificates {
    /// Certificates that must be loaded for new servers.
    pub(super) certificates: BTreeSet<FilePath>,
    /// Certificates that removed servers hold until their last connection closes.
    pub(super) released: BTreeSet<String>,
}

struct BackendDiffer<'a, 's> {
    input: DiffInput<'a>,
    script: &'s mut Script,
    referenced: ServerCertificates,
}

pub(super) fn compare(input: DiffInput<'_>, changed: &ChangedBackends, script: &mut Script) -> ServerCertificates {
    let mut differ = BackendDiffer {
        input,
        script,
        referenced: ServerCertificates::default(),
    };
    for name in &changed.0 {
        match (input.old.backends.get(name), input.next.backends.get(name)) {
            (Some(old), Some(next)) => differ.change(old, next),
            // The section itself may be new or gone.
            (None, Some(only)) | (Some(only), None) if only.is_written() && differ.script.core_changed => {}
            (None, Some(next)) if next.is_written() => differ.change(&without_servers(next), next),
            (Some(old), None) if old.is_written() => differ.change(old, &without_servers(old)),
            (None, Some(next)) => differ.add(next),
            (Some(old), None) => differ.remove(old),
            (None, None) => {
                let message = format!("backend {name}: its text changed, but the plan has no record of the change");
                differ.script.reload(ReasonCode::UnexplainedText, message);
            }
        }
    }
    differ.referenced
}

// === impl BackendDiffer ===

impl BackendDiffer<'_, '_> {
    fn reload(&mut self, code: ReasonCode, backend: &BackendRecord, message: impl std::fmt::Display) {
        self.script.reload(code, format!("backend {}: {message}", backend.name));
    }

    fn add(&mut self, backend: &BackendRecord) {
        let DiffInput {
            old, next, baseline, ..
        } = self.input;
        let version = baseline.haproxy;
        if baseline.haproxy < DYNAMIC_BACKENDS {
            let message = format!("HAProxy {version} cannot add a backend at run time ({DYNAMIC_BACKENDS} can)");
            return self.reload(ReasonCode::BackendNeedsNewerHAProxy, backend, message);
        }
        if !backend.body.is_empty() {
            let message = "it has settings outside its profile, so it cannot be added at run time";
            return self.reload(ReasonCode::BackendStructural, backend, message);
        }
        if !old.profiles.contains_key(&backend.profile) {
            let message = format!("its profile {} is not loaded", backend.profile);
            return self.reload(ReasonCode::ProfileAdded, backend, message);
        }
        if let Some(message) = load_only(next, backend) {
            return self.reload(ReasonCode::BackendStructural, backend, message);
        }
        if old.profiles.contains_key(&backend.name) || next.profiles.contains_key(&backend.name) {
            let message = "its name is still in use in the running HAProxy";
            return self.reload(ReasonCode::BackendStructural, backend, message);
        }
        if !is_safe_token(&backend.name) || !is_safe_token(&backend.profile) {
            return self.reload(
                ReasonCode::UnsafeToken,
                backend,
                "its name is not safe in a runtime command",
            );
        }
        let defaults = ServerDefaults::new(next, backend);
        if !defaults.is_dynamic() && !backend.servers.is_empty() {
            return self.reload(ReasonCode::ServerNotDynamic, backend, STATIC_ALGORITHM);
        }
        let name = backend.name.clone();
        let profile = backend.profile.clone();
        let mode = backend.mode;
        let mut ops = vec![Op::BackendAdd {
            name: name.clone(),
            profile,
            mode,
        }];
        for server in &backend.servers {
            match self.addition(backend, server, &defaults) {
                Ok(server) => ops.extend(server),
                Err((code, message)) => return self.script.reload(code, message),
            }
        }
        self.script.backend_adds.extend(ops);
        self.script.publishes.push(Op::BackendPublish { name });
    }

    fn remove(&mut self, backend: &BackendRecord) {
        let version = self.input.baseline.haproxy;
        if self.input.baseline.haproxy < DYNAMIC_BACKENDS {
            let message = format!("HAProxy {version} cannot remove a backend at run time ({DYNAMIC_BACKENDS} can)");
            return self.reload(ReasonCode::BackendNeedsNewerHAProxy, backend, message);
        }
        if !backend.body.is_empty() {
            let message = "it has settings outside its profile, so it cannot be removed at run time";
            return self.reload(ReasonCode::BackendStructural, backend, message);
        }
        if let Some(message) = load_only(self.input.old, backend) {
            return self.reload(ReasonCode::BackendStructural, backend, message);
        }
        if let Some(server) = backend.servers.iter().find(|server| has_hostname(server)) {
            let message = hostname_reason(backend, server);
            return self.script.reload(ReasonCode::ServerNotDynamic, message);
        }
        self.script.unpublishes.push(Op::BackendUnpublish {
            name: backend.name.clone(),
        });
        let defaults = ServerDefaults::new(self.input.old, backend);
        for server in &backend.servers {
            let keywords = defaults.effective_keywords(server);
            self.release(&keywords);
            self.script.server_deletes.push(deletion(backend, server, keywords));
        }
        let name = backend.name.clone();
        let profile = Some(backend.profile.clone());
        self.script.backend_deletes.push(Op::BackendDel { name, profile });
    }

    fn change(&mut self, old: &BackendRecord, next: &BackendRecord) {
        if old == next {
            let message = "its text changed, but its declared settings and servers did not";
            return self.reload(ReasonCode::UnexplainedText, next, message);
        }
        let reasons = self.script.reasons.len();
        self.structure(old, next);
        let (Some(before), Some(after)) = (by_name(old), by_name(next)) else {
            let message = "two of its servers have the same name";
            return self.reload(ReasonCode::BackendStructural, next, message);
        };
        let removed: Vec<_> = old
            .servers
            .iter()
            .filter(|server| !after.contains_key(&*server.name))
            .collect();
        let defaults = ServerDefaults::new(self.input.next, next);
        let old_defaults = ServerDefaults::new(self.input.old, old);
        let mut added = Vec::new();
        for server in &next.servers {
            match before.get(&*server.name) {
                Some(known) => self.change_server(next, (known, server), &defaults),
                None => added.push(server),
            }
        }
        let exchange = !added.is_empty() || !removed.is_empty();
        if exchange && !(defaults.is_dynamic() && old_defaults.is_dynamic()) {
            return self.reload(ReasonCode::ServerNotDynamic, next, STATIC_ALGORITHM);
        }
        for server in added {
            match self.addition(next, server, &defaults) {
                Ok(ops) => self.script.server_updates.extend(ops),
                Err((code, message)) => self.script.reload(code, message),
            }
        }
        self.remove_servers(old, &removed, &old_defaults);
        if self.script.reasons.len() == reasons {
            let names = removed.iter().map(|server| (old.name.clone(), server.name.clone()));
            self.script.retirable.extend(names);
        }
        if let Some(message) = server_order::find_reload_reason(old, next, &defaults) {
            self.reload(ReasonCode::ServerNotDynamic, next, message);
        }
    }

    /// Reports the changes to a backend that require a reload.
    fn structure(&mut self, old: &BackendRecord, next: &BackendRecord) {
        if old.profile != next.profile {
            let message = format!("its profile changed from {} to {}", old.profile, next.profile);
            self.reload(ReasonCode::BackendStructural, next, message);
        }
        if old.mode != next.mode {
            let message = format!("its mode changed from {} to {}", old.mode, next.mode);
            self.reload(ReasonCode::BackendStructural, next, message);
        }
        if old.body != next.body {
            self.reload(ReasonCode::BackendStructural, next, "its settings changed");
        }
    }

    fn remove_servers(&mut self, backend: &BackendRecord, removed: &[&ServerRecord], defaults: &ServerDefaults) {
        let named: Vec<_> = backend.body.lines().flat_map(server_references).collect();
        for server in removed {
            if has_hostname(server) {
                self.script
                    .reload(ReasonCode::ServerNotDynamic, hostname_reason(backend, server));
            } else if named.iter().any(|reference| reference.server == *server.name) {
                // Such a rule pins the server for the lifetime of the worker.
                let message = format!(
                    "server {} cannot be removed at run time because a rule names it",
                    server.name
                );
                self.reload(ReasonCode::ServerNotDynamic, backend, message);
            } else {
                let keywords = defaults.effective_keywords(server);
                self.release(&keywords);
                self.script.server_deletes.push(deletion(backend, server, keywords));
            }
        }
    }

    fn release(&mut self, server_keywords: &[Keyword]) {
        self.referenced
            .released
            .extend(keywords::value(server_keywords, "crt").map(str::to_owned));
    }

    /// Diffs one server. Its address, port, weight and state can change at run time, and anything else requires a
    /// reload.
    fn change_server(
        &mut self,
        backend: &BackendRecord,
        (old, next): (&ServerRecord, &ServerRecord),
        defaults: &ServerDefaults,
    ) {
        if old == next {
            return;
        }
        if has_hostname(old) || has_hostname(next) {
            return self
                .script
                .reload(ReasonCode::ServerNotDynamic, hostname_reason(backend, next));
        }
        if old.keywords != next.keywords {
            let message = format!(
                "server {}/{}: {} changed, which requires a reload",
                backend.name,
                next.name,
                changed_keywords(old, next)
            );
            self.script.reload(ReasonCode::ServerStructural, message);
        }
        if !is_safe_token(&backend.name) || !is_safe_token(&next.name) {
            let message = format!(
                "server {}/{}: its name is not safe in a runtime command",
                backend.name, next.name
            );
            return self.script.reload(ReasonCode::UnsafeToken, message);
        }
        let name = backend.name.clone();
        let server = next.name.clone();
        let health = defaults.find(&next.keywords, "check").is_some();
        let mut is_disabled = old.disabled;
        if let ServerAddress::Ip(address) = next.address
            && (old.address != next.address || old.port != next.port)
        {
            if next.port == 0 {
                return self
                    .script
                    .reload(ReasonCode::ServerNotDynamic, missing_port_reason(backend, next));
            }
            if defaults.find(&next.keywords, "agent-check").is_some() {
                let message = format!("server {server} has a new address, and would keep the state of its agent check");
                self.reload(ReasonCode::ServerNotDynamic, backend, message);
            }
            // The health belongs to the old address. A server that leaves maintenance is in its initial state again.
            // A server that is about to be disabled must get no request at its new address.
            if (health || next.disabled) && !is_disabled {
                let op = Op::ServerSetState {
                    backend: name.clone(),
                    server: server.clone(),
                    state: ServerState::Maint,
                };
                self.script.server_updates.push(op);
                is_disabled = true;
            }
            let op = Op::ServerSetAddr {
                backend: name.clone(),
                server: server.clone(),
                address,
                port: next.port,
            };
            self.script.server_updates.push(op);
        }
        if old.weight != next.weight {
            if defaults.is_dynamic() {
                let op = Op::ServerSetWeight {
                    backend: name.clone(),
                    server: server.clone(),
                    weight: next.weight,
                };
                self.script.server_updates.push(op);
            } else {
                let message = format!("the weight of server {server} changed, and {STATIC_ALGORITHM}");
                self.reload(ReasonCode::ServerNotDynamic, backend, message);
            }
        }
        match (is_disabled, next.disabled) {
            (true, false) => {
                self.script.server_updates.push(Op::ServerEnable {
                    backend: name,
                    server,
                    health,
                });
            }
            (false, true) => {
                let state = ServerState::Maint;
                self.script.server_updates.push(Op::ServerSetState {
                    backend: name,
                    server,
                    state,
                });
            }
            _ => {}
        }
    }

    /// Returns the operations that add a server, or the reason why it requires a reload.
    fn addition(
        &mut self,
        backend: &BackendRecord,
        server: &ServerRecord,
        defaults: &ServerDefaults,
    ) -> Result<Vec<Op>, (ReasonCode, String)> {
        let reject = |code, message: &str| Err((code, format!("server {}/{}: {message}", backend.name, server.name)));
        let ServerAddress::Ip(address) = server.address else {
            return Err((ReasonCode::ServerNotDynamic, hostname_reason(backend, server)));
        };
        if server.port == 0 {
            return Err((ReasonCode::ServerNotDynamic, missing_port_reason(backend, server)));
        }
        if !is_safe_token(&backend.name) || !is_safe_token(&server.name) {
            return reject(ReasonCode::UnsafeToken, "its name is not safe in a runtime command");
        }
        let keywords = defaults.effective_keywords(server);
        for keyword in &keywords {
            let version = self.input.baseline.haproxy;
            if !keywords::is_dynamic(&keyword.name, version) {
                let message = format!(
                    "HAProxy {version} cannot add a server with `{}` at run time",
                    keyword.name
                );
                return reject(ReasonCode::ServerNotDynamic, &message);
            }
            // The runtime API does not expand variables.
            if keyword
                .value
                .as_deref()
                .is_some_and(|value| !is_safe_token(value) || value.contains("${"))
            {
                let message = format!("the value of `{}` is not safe in a runtime command", keyword.name);
                return reject(ReasonCode::UnsafeToken, &message);
            }
        }
        if let Err(message) = self.require_files(&backend.name, &keywords) {
            return reject(ReasonCode::ServerNotDynamic, &message);
        }
        let name = backend.name.clone();
        let id = server.name.clone();
        let health = defaults.find(&server.keywords, "check").is_some();
        let mut ops = vec![Op::ServerAdd {
            backend: name.clone(),
            server: id.clone(),
            address,
            port: server.port,
            weight: server.weight,
            keywords,
        }];
        if !server.disabled {
            ops.push(Op::ServerEnable {
                backend: name,
                server: id,
                health,
            });
        }
        Ok(ops)
    }

    /// Checks the files that a server references. `add server` accepts only files that the worker has loaded under the
    /// same name.
    fn require_files(&mut self, backend: &str, server_keywords: &[Keyword]) -> Result<(), String> {
        let inventory = self.input.baseline.inventory;
        for (keyword, loaded) in [("ca-file", &inventory.ca_files), ("crl-file", &inventory.crl_files)] {
            if let Some(file) = keywords::value(server_keywords, keyword)
                && !loaded.contains(file)
                && (keyword, file) != ("ca-file", SYSTEM_CA)
                && !self.is_pod_file_in_use(backend, keyword, file)
            {
                return Err(format!("`{keyword} {file}` is not loaded"));
            }
        }
        if let Some(file) = keywords::value(server_keywords, "crt")
            && !inventory.certificates.contains(file)
            && !self.is_pod_file_in_use(backend, "crt", file)
        {
            match self.input.next.files.get_key_value(file) {
                Some((path, record)) if record.kind == FileKind::Cert => {
                    self.referenced.certificates.insert(path.clone());
                }
                _ => return Err(format!("`crt {file}` is not loaded")),
            }
        }
        let unverified =
            keywords::value(server_keywords, "verify") == Some("none") || keywords::has(server_keywords, "ca-file");
        if (keywords::has(server_keywords, "ssl") || keywords::has(server_keywords, "check-ssl")) && !unverified {
            return Err("with `ssl` it needs `verify none` or a `ca-file` to be added at run time".to_owned());
        }
        Ok(())
    }

    /// Returns whether a running server of the backend has loaded a file of the pod, which no inventory lists.
    fn is_pod_file_in_use(&self, backend: &str, keyword: &str, file: &str) -> bool {
        let Some(running) = self.input.old.backends.get(backend).filter(|_| file.starts_with('/')) else {
            return false;
        };
        let defaults = ServerDefaults::new(self.input.old, running);
        running
            .servers
            .iter()
            .any(|server| keywords::value(&defaults.effective_keywords(server), keyword) == Some(file))
    }
}

/// A reason that follows the prefix "backend NAME: ".
const STATIC_ALGORITHM: &str = "its load-balancing algorithm is static, so changing its servers requires a reload; \
                                for a hash, add `hash-type consistent`";

/// Describes the setting of a backend's profile that prevents adding and removing the backend at run time.
fn load_only(plan: &Plan, backend: &BackendRecord) -> Option<String> {
    let line = plan
        .profiles
        .get(&backend.profile)?
        .server_lines
        .iter()
        .find(|line| profile::is_load_only(line))?;
    let setting = haptic_util::join(line.split_whitespace().take(2), " ");
    Some(format!(
        "its profile has `{setting}`, which HAProxy supports only on backends from the configuration file"
    ))
}

fn without_servers(backend: &BackendRecord) -> BackendRecord {
    BackendRecord {
        servers: Vec::new(),
        ..backend.clone()
    }
}

/// Indexes the servers by name. Returns `None` if a name occurs twice.
fn by_name(backend: &BackendRecord) -> Option<BTreeMap<&str, &ServerRecord>> {
    let servers: BTreeMap<_, _> = backend.servers.iter().map(|server| (&*server.name, server)).collect();
    (servers.len() == backend.servers.len()).then_some(servers)
}

fn deletion(backend: &BackendRecord, server: &ServerRecord, keywords: Vec<Keyword>) -> Op {
    Op::ServerDel {
        backend: backend.name.clone(),
        server: server.name.clone(),
        keywords: Some(keywords),
    }
}

fn has_hostname(server: &ServerRecord) -> bool {
    matches!(server.address, ServerAddress::Host(_))
}

fn hostname_reason(backend: &BackendRecord, server: &ServerRecord) -> String {
    let address = &server.address;
    let backend = &backend.name;
    let server = &server.name;
    format!("server {backend}/{server}: changing a server whose address is a hostname ({address}) requires a reload")
}

fn missing_port_reason(backend: &BackendRecord, server: &ServerRecord) -> String {
    format!("server {}/{}: it has no port", backend.name, server.name)
}

fn changed_keywords(old: &ServerRecord, next: &ServerRecord) -> String {
    let differ = |a: &ServerRecord, b: &ServerRecord| {
        a.keywords
            .iter()
            .filter(|keyword| !b.keywords.contains(keyword))
            .map(|k| k.name.clone())
            .collect::<Vec<_>>()
    };
    let mut names: Vec<Arc<str>> = differ(old, next);
    names.extend(differ(next, old));
    names.sort();
    names.dedup();
    if names.is_empty() {
        return "the order of its keywords".to_owned();
    }
    haptic_util::join(names.iter().map(|name| format!("`{name}`")), ", ")
}
