//! Executes the agent's commands, one at a time.

use std::{
    collections::HashMap,
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    os::unix::net::UnixStream,
    sync::Arc,
    thread::{self, JoinHandle},
};

use bytes::Bytes;
use haptic_plugin_host::request::{RequestEngine, RequestModule};
use haptic_request_api::{
    Check, CheckError, CheckKind, CheckSpec,
    control::{Command, Reply},
};
use haptic_request_checks::{
    Providers,
    jwt::Jwt,
    oidc::Oidc,
    rate_limit::RateLimit,
    store::{Store, StoreSettings},
};
use haptic_util::ErrorChain;
use prometheus_client::{encoding::text::encode_registry, registry::Registry};

use crate::{
    check::{LoadedCheck, Runner},
    checks::Checks,
    failure::Failure,
    plugin::{PluginCheck, PluginParts, PluginRuntime},
    report::Reports,
    tenant::Tenant,
};

pub(crate) struct Control {
    pub(crate) checks: Arc<Checks>,
    engine: Arc<RequestEngine>,
    compilation: Option<JoinHandle<Result<RequestModule, String>>>,
    plugins: PluginRuntime,
    providers: Providers,
    store: Store,
    modules: HashMap<String, RequestModule>,
    data: HashMap<String, Bytes>,
    tenants: HashMap<String, Arc<Tenant>>,
    reports: Reports,
    registry: Registry,
}

fn open_store(registry: &mut Registry) -> Store {
    Store::new(&StoreSettings::from_environment(), registry).unwrap_or_else(|error| {
        tracing::error!(%error, "HAPTIC_RATE_LIMIT_STORE is invalid; shared rate limits apply per pod");
        Store::new(&StoreSettings::default(), registry).unwrap_or_default()
    })
}

fn builtin(check: Result<impl Check + 'static, CheckError>) -> Result<Runner, Failure> {
    Ok(Runner::Builtin(Arc::new(check.map_err(Failure::from_error)?)))
}

fn compile(engine: &RequestEngine, sha256: &str, bytes: &[u8], image: Vec<u8>) -> Result<RequestModule, String> {
    let loaded = if image.is_empty() {
        Err("the controller has sent no compiled image".to_owned())
    } else {
        engine.load_image(bytes, &image).map_err(|error| error.to_string())
    };
    drop(image);
    let module = loaded.or_else(|reason| {
        tracing::info!(module = sha256, reason, "compiling a request plugin");
        engine.compile(bytes)
    });
    let module = module.map_err(|error| ErrorChain(&error).to_string())?;
    if module.digest().to_string() != sha256 {
        return Err(format!("the module does not have the SHA-256 {sha256}"));
    }
    Ok(module)
}

// === impl Control ===

impl Control {
    pub(crate) fn new(engine: RequestEngine, plugins: PluginRuntime, mut registry: Registry) -> Self {
        let reports = Reports::new(&mut registry);
        Self {
            checks: Arc::new(Checks::new(reports.missing())),
            engine: Arc::new(engine),
            compilation: None,
            plugins,
            providers: Providers::default(),
            store: open_store(&mut registry),
            modules: HashMap::new(),
            data: HashMap::new(),
            tenants: HashMap::new(),
            reports,
            registry,
        }
    }

    /// Returns when the agent closes the socket.
    pub(crate) fn serve(mut self, mut agent: &UnixStream) -> io::Result<()> {
        let runtime = self.plugins.event_loop.handle().clone();
        let _context = runtime.enter();
        let mut input = BufReader::new(agent);
        loop {
            let mut line = Vec::new();
            if input.read_until(b'\n', &mut line)? == 0 {
                return Ok(());
            }
            // The parser's message could quote a Secret.
            let command = serde_json::from_slice(&line).map_err(|_| io::Error::other("a command is invalid"))?;
            let mut reply = serde_json::to_vec(&self.execute(command, &mut input)?)?;
            reply.push(b'\n');
            agent.write_all(&reply)?;
        }
    }

    fn execute(&mut self, command: Command, input: &mut BufReader<&UnixStream>) -> io::Result<Reply> {
        let result = match command {
            Command::AddModule {
                sha256,
                bytes,
                image_bytes,
                in_background,
            } => {
                let mut module = Vec::new();
                let mut image = Vec::new();
                input.take(bytes).read_to_end(&mut module)?;
                input.take(image_bytes).read_to_end(&mut image)?;
                let engine = Arc::clone(&self.engine);
                let thread = thread::Builder::new().name("compiler".to_owned());
                self.compilation = Some(thread.spawn(move || compile(&engine, &sha256, &module, image))?);
                if in_background {
                    Ok(())
                } else {
                    self.finish_compilation()
                }
            }
            Command::PollModule if self.compilation.as_ref().is_some_and(|thread| !thread.is_finished()) => {
                return Ok(Reply::Compiling);
            }
            Command::PollModule => self.finish_compilation(),
            Command::AddData { sha256, bytes } => {
                let mut content = vec![0; usize::try_from(bytes).map_err(io::Error::other)?];
                input.read_exact(&mut content)?;
                self.data.insert(sha256, content.into());
                Ok(())
            }
            Command::RemoveModule { sha256 } => {
                self.data.remove(&sha256);
                self.modules.remove(&sha256);
                Ok(())
            }
            Command::SetCheck { id, spec } => self.set_check(id, spec.into()),
            Command::RemoveCheck { id } => {
                self.checks.remove(&id);
                Ok(())
            }
            Command::OfferKeys(keys) => {
                self.providers.seed_keys(keys);
                Ok(())
            }
            Command::PollKeys => return Ok(Reply::Keys(self.providers.poll())),
            Command::Listen => {
                self.checks.set_ready();
                Ok(())
            }
            Command::Metrics => return self.metrics().map(Reply::Metrics),
        };
        Ok(result.map_or_else(Reply::Rejected, |()| Reply::Done))
    }

    fn finish_compilation(&mut self) -> Result<(), String> {
        let thread = self.compilation.take().ok_or("no module is being compiled")?;
        let module = thread.join().map_err(|_| "the compiler panicked")??;
        self.modules.insert(module.digest().to_string(), module);
        Ok(())
    }

    fn set_check(&mut self, id: String, spec: Arc<CheckSpec>) -> Result<(), String> {
        if self
            .checks
            .get(&id)
            .is_some_and(|check| check.spec == spec && check.runner.is_ok())
        {
            return Ok(());
        }
        let PluginRuntime {
            instances_per_check: threads,
            state_memory,
            ..
        } = &self.plugins;
        let tenant = self.tenants.entry(spec.tenant.clone());
        let tenant = Arc::clone(tenant.or_insert_with(|| Arc::new(Tenant::new(&spec.tenant, *threads, state_memory))));
        let runner = self.runner(&spec, &tenant);
        let result = runner.as_ref().map(drop).map_err(Failure::to_string);
        let report = self.reports.get_or_create(&spec);
        self.checks.set(id, LoadedCheck::new(spec, report, runner, tenant));
        result
    }

    fn runner(&mut self, spec: &CheckSpec, tenant: &Arc<Tenant>) -> Result<Runner, Failure> {
        match &spec.kind {
            CheckKind::Jwt { .. } => builtin(Jwt::new(spec, &mut self.providers)),
            CheckKind::Oidc { .. } => builtin(Oidc::new(spec, &mut self.providers, self.store.clone())),
            CheckKind::RateLimit => builtin(RateLimit::new(spec, self.store.clone())),
            CheckKind::Plugin(plugin) => {
                let missing = || Failure::Error(format!("the module of the plugin {} is not loaded", plugin.name));
                let module = self.modules.get(&plugin.module).ok_or_else(missing)?.clone();
                let file = |(name, sha256): (&String, &String)| {
                    let missing = || Failure::Error(format!("the data file {name} is not loaded"));
                    Ok((name.clone(), self.data.get(sha256).ok_or_else(missing)?.clone()))
                };
                let data = Arc::new(plugin.data.iter().map(file).collect::<Result<_, Failure>>()?);
                let parts = PluginParts {
                    module,
                    data,
                    store: self.store.clone(),
                };
                let check = PluginCheck::start(&self.plugins, parts, Arc::clone(tenant), spec, plugin)?;
                Ok(Runner::Plugin(Arc::new(check)))
            }
        }
    }

    fn metrics(&mut self) -> io::Result<String> {
        self.checks.expire_removed();
        self.tenants.retain(|_, tenant| Arc::strong_count(tenant) > 1);
        self.tenants.values().for_each(|tenant| tenant.sweep_state());
        self.reports.prune();
        let mut text = String::new();
        encode_registry(&mut text, &self.registry).map_err(io::Error::other)?;
        Ok(text)
    }
}
