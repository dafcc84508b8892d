//! Compiles and links request handlers.

use haptic_model::{Digest, traits::Contract};
use wasmtime::component::{Component, InstancePre, Linker};

use crate::{
    call::Call,
    component::check_before_compiling,
    engine::on_demand_engine,
    image::TrustedImage,
    inspect::ComponentShape,
    load::{self, HostError, LoadErrorReason, Purity},
    network,
    plugin::LoadedPlugin,
    request::abi::HandlerIndices,
    ticker::Ticker,
    totals::AllTotals,
};

/// Each thread holds its own compilation state, and competes with HAProxy for a core.
const MAX_COMPILER_THREADS: usize = 4;

/// The compiler of the request host. It opens no file and starts no process, so it works inside a sandbox.
pub struct RequestEngine {
    linker: Linker<Call>,
    ticker: Ticker,
    totals: AllTotals,
    compiler_threads: usize,
}

/// A compiled and linked request handler. Clones share the code.
#[derive(Clone)]
pub struct RequestModule {
    digest: Digest,
    pub(super) pre: InstancePre<Call>,
    pub(super) indices: HandlerIndices,
    pub(super) ticker: Ticker,
    pub(super) totals: AllTotals,
}

// === impl RequestEngine ===

impl RequestEngine {
    pub fn new() -> Result<Self, HostError> {
        let engine = on_demand_engine().map_err(HostError::Runtime)?;
        Ok(Self {
            linker: load::linker(&engine).map_err(HostError::Runtime)?,
            ticker: Ticker::start(engine).map_err(HostError::Ticker)?,
            totals: AllTotals::default(),
            compiler_threads: haptic_util::cgroup::threads().min(MAX_COMPILER_THREADS),
        })
    }

    /// Compiles a module in this process, under the static limits on its cost. Blocks, for seconds if it is large.
    pub fn compile(&self, bytes: &[u8]) -> Result<RequestModule, LoadErrorReason> {
        let digest = load::verify(bytes, None)?;
        check_before_compiling(bytes)?;
        let engine = self.linker.engine();
        // The threads exit afterwards, which releases their memory.
        let threads = rayon::ThreadPoolBuilder::new()
            .num_threads(self.compiler_threads)
            .thread_name(|_| "plugin-compiler".to_owned())
            .build()
            .map_err(|error| LoadErrorReason::Runtime(wasmtime::Error::new(error)))?;
        let component = threads
            .install(|| Component::from_binary(engine, bytes))
            .map_err(LoadErrorReason::NotAComponent)?;
        self.link(digest, &component)
    }

    /// Loads the controller's image of a module. Fails if it is for another CPU or runtime.
    pub fn load_image(&self, module: &[u8], image: &[u8]) -> Result<RequestModule, LoadErrorReason> {
        let component = TrustedImage::assume_trusted(image).component(self.linker.engine());
        self.link(
            load::verify(module, None)?,
            &component.map_err(LoadErrorReason::Runtime)?,
        )
    }

    fn link(&self, digest: Digest, component: &Component) -> Result<RequestModule, LoadErrorReason> {
        let shape = ComponentShape::from_component(component, self.linker.engine());
        load::check_shape(&shape, Purity::Wasi)?;
        if !shape.contracts().contains(&Contract::Request) {
            return Err(LoadErrorReason::Type(wasmtime::Error::msg(
                "it does not export `request-handler`",
            )));
        }
        let pre = network::link(&self.linker, component).map_err(LoadErrorReason::Type)?;
        let indices = HandlerIndices::new(&pre).map_err(LoadErrorReason::Type)?;
        Ok(RequestModule {
            digest,
            pre,
            indices,
            ticker: self.ticker.clone(),
            totals: self.totals.clone(),
        })
    }
}

// === impl RequestModule ===

impl RequestModule {
    pub fn digest(&self) -> Digest {
        self.digest
    }
}

// === impl LoadedPlugin ===

impl LoadedPlugin {
    /// Returns the plugin's request handler, if it has one. Its instances come from the host's pool, which holds a few
    /// hundred at a time.
    pub fn request_module(&self) -> Option<RequestModule> {
        let indices = self.exports.request?;
        let pre = self.pre.clone();
        let ticker = self.ticker.clone();
        let totals = self.all_totals.clone();
        Some(RequestModule {
            digest: self.digest,
            pre,
            indices,
            ticker,
            totals,
        })
    }
}
