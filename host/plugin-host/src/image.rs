//! Compiled images: machine code that Wasmtime runs without validation.

use wasmtime::{Engine, component::Component};

/// An image known to come from this host's compiler: either just compiled, or verified by its MAC.
pub(crate) struct TrustedImage<'a>(&'a [u8]);

// === impl TrustedImage ===

impl<'a> TrustedImage<'a> {
    /// Marks an image as trusted. Call this only with the output of `crate::compiler`, or in `crate::cache` after the
    /// MAC check.
    pub(crate) fn assume_trusted(image: &'a [u8]) -> Self {
        Self(image)
    }

    /// Deserializes the component. Fails if it was compiled for an incompatible engine.
    #[allow(unsafe_code, reason = "deserializing is the only way to load a compiled image")]
    pub(crate) fn component(self, engine: &Engine) -> wasmtime::Result<Component> {
        // SAFETY: the bytes are the unmodified output of `Engine::precompile_component` in a process running this
        // program. Either they have stayed in this process's memory, or they were read into it and then verified by a
        // MAC whose key only this user can read.
        unsafe { Component::deserialize(engine, self.0) }
    }
}
