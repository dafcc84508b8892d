//! Compiled images: machine code that Wasmtime runs without validation.

use wasmtime::{Engine, component::Component};

/// A module in the binary, with the image that `haptic-precompile` has made of it.
#[derive(Clone, Copy)]
pub struct EmbeddedModule {
    pub name: &'static str,
    pub module: &'static [u8],
    /// Compressed with Zstandard.
    pub image: &'static [u8],
}

/// An image known to come from haptic's compiler.
pub(crate) struct TrustedImage<'a>(&'a [u8]);

// === impl EmbeddedModule ===

impl std::fmt::Debug for EmbeddedModule {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name)
    }
}

// === impl TrustedImage ===

impl<'a> TrustedImage<'a> {
    /// Marks an image as trusted. The crate root lists the permitted sources.
    pub(crate) fn assume_trusted(image: &'a [u8]) -> Self {
        Self(image)
    }

    /// Deserializes the component. Fails if it was compiled for an incompatible engine.
    #[allow(unsafe_code, reason = "deserializing is the only way to load a compiled image")]
    pub(crate) fn component(self, engine: &Engine) -> wasmtime::Result<Component> {
        // SAFETY: the bytes are the unmodified output of Wasmtime's compiler, from a source that the crate root lists.
        // Wasmtime itself rejects the output of another version, and code for another CPU.
        unsafe { Component::deserialize(engine, self.0) }
    }
}
