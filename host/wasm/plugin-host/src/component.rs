//! Compiles each module once, or loads it from the cache.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use haptic_model::{
    Digest,
    traits::{PluginBacktrace, PluginFailureKind},
};
use parking_lot::Mutex;
use wasmtime::{Engine, component::Component};

use crate::{
    compile_cost,
    compiler::{CompileError, Compiler},
    image::TrustedImage,
    limits::Limits,
    load::{LoadErrorReason, PluginHost},
    report::printable,
    rule_set,
    totals::Origin,
};

/// Attempts to create a component's memory images. Each failed attempt waits a few tenths of a second in the kernel.
const IMAGE_TRIES: usize = 5;

/// Maximum length of a runtime error message.
const MAX_MESSAGE_BYTES: usize = 1024;

/// The slot for one module's compiled component. It is locked during compilation, so that loads of the same module wait
/// and loads of other modules do not.
pub(crate) type CompiledOnce = Mutex<Weak<Component>>;

// === impl PluginHost ===

impl PluginHost {
    /// Returns whether the host has an image of the module. A load still compiles the module if the image is invalid.
    pub fn is_cached(&self, bytes: &[u8]) -> bool {
        self.embedded.iter().any(|embedded| embedded.module == bytes)
            || self
                .cache
                .as_ref()
                .is_some_and(|cache| cache.image_path(&Digest::compute(bytes)).is_file())
    }

    /// Returns the code of a module, or that of the interpreter for a rule set.
    pub(crate) fn component(
        &self,
        digest: Digest,
        bytes: &[u8],
        compile_time: Option<Duration>,
    ) -> Result<(Arc<Component>, Origin), LoadErrorReason> {
        if rule_set::is_rule_set(bytes) {
            let mut embedded = self.embedded.iter();
            let interpreter = embedded.find(|embedded| embedded.name == rule_set::INTERPRETER);
            let missing = || LoadErrorReason::Rules(format!("`{}` is not built in", rule_set::INTERPRETER));
            let module = interpreter.ok_or_else(missing)?.module;
            return self.component(Digest::compute(module), module, compile_time);
        }

        let slot = {
            let mut compiled = self.compiled.lock();
            // Keep slots that another load has acquired, or whose component is still in use.
            compiled.retain(|_, slot| {
                Arc::strong_count(slot) > 1 || slot.try_lock().is_none_or(|component| component.strong_count() > 0)
            });
            Arc::clone(compiled.entry(digest).or_default())
        };
        let mut slot = slot.lock();
        if let Some(component) = slot.upgrade() {
            return Ok((component, Origin::Shared));
        }
        let cached = self
            .embedded(bytes)
            .or_else(|| self.cache.as_ref()?.get(&self.engine, &digest));
        let (component, origin) = match cached {
            Some(component) => (component, Origin::Cache),
            None => {
                let (component, image) = compile(&self.engine, &self.compiler, bytes, compile_time)?;
                if let Some(cache) = &self.cache {
                    cache.put(&digest, &image);
                }
                (component, Origin::Compiled)
            }
        };
        make_images(&component);
        let component = Arc::new(component);
        *slot = Arc::downgrade(&component);
        Ok((component, origin))
    }

    fn embedded(&self, bytes: &[u8]) -> Option<Component> {
        let image = self.embedded.iter().find(|embedded| embedded.module == bytes)?.image;
        let image = zstd::decode_all(image).map_err(wasmtime::Error::from);
        let loaded = image.and_then(|image| TrustedImage::assume_trusted(&image).component(&self.engine));
        loaded
            .inspect_err(|error| tracing::warn!(%error, "ignoring the embedded plugin image; compiling"))
            .ok()
    }
}

/// Compiles a component without checking its imports. Also returns the image, for the cache.
pub(crate) fn compile(
    engine: &Engine,
    compiler: &Compiler,
    bytes: &[u8],
    compile_time: Option<Duration>,
) -> Result<(Component, Vec<u8>), LoadErrorReason> {
    check_before_compiling(bytes)?;
    let image = compiler.image(bytes, compile_time).map_err(|none| match none {
        // The parser's message for this is a dump of bytes.
        CompileError::Rejected(_) if !bytes.starts_with(b"\0asm") => {
            LoadErrorReason::NotAComponent(wasmtime::Error::msg("it is not a WebAssembly file"))
        }
        CompileError::Rejected(error) => LoadErrorReason::NotAComponent(error),
        CompileError::Failed(failure) => LoadErrorReason::Compile(failure),
    })?;
    let component = TrustedImage::assume_trusted(&image)
        .component(engine)
        .map_err(LoadErrorReason::NotAComponent)?;
    Ok((component, image))
}

/// Rejects a core module, and a component that is too expensive to compile.
pub(crate) fn check_before_compiling(bytes: &[u8]) -> Result<(), LoadErrorReason> {
    // The preamble of a core module: magic, version 1, layer 0.
    if bytes.starts_with(b"\0asm\x01\0\0\0") {
        return Err(LoadErrorReason::CoreModule);
    }
    Ok(compile_cost::check(bytes)?)
}

/// Creates the copy-on-write images that initialize instance memories. Sealing them fails while the kernel is migrating
/// their pages, so this retries. A persistent failure surfaces at the first instantiation.
fn make_images(component: &Component) {
    for _ in 0..IMAGE_TRIES {
        match component.initialize_copy_on_write_image() {
            Ok(()) => return,
            Err(error) => tracing::debug!(%error, "failed to create the memory images of a component"),
        }
    }
}

/// Reports a component that does not fit the instance pool as the limit that it would exceed at startup. Wasmtime
/// detects this earlier and returns an untyped error, so this matches on the message. Tests pin the wording.
pub(crate) fn classify_pool_error(reason: LoadErrorReason, limits: Limits) -> LoadErrorReason {
    let LoadErrorReason::NotAComponent(error) = &reason else {
        return reason;
    };
    let words = format!("{error:#}");
    if !words.contains("pooling allocator") || !words.contains("exceeds") {
        return reason;
    }
    let kind = if words.contains("minimum") {
        PluginFailureKind::MemoryLimit {
            limit_bytes: limits.memory_bytes,
        }
    } else {
        PluginFailureKind::PartsLimit {
            message: printable(&words, MAX_MESSAGE_BYTES),
        }
    };
    LoadErrorReason::Start(kind, PluginBacktrace::default())
}
