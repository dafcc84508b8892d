//! Inspects a module without running it.

use haptic_model::{Digest, traits::Contract};
use serde::Serialize;
use wasmtime::{
    Engine,
    component::{Component, types::ComponentItem},
};

use crate::{
    compiler::Compiler,
    component::compile,
    engine::engine,
    load::{LoadErrorReason, PluginHost},
    network, v1, wasi,
};

/// The metadata, imports and exports of a component.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Inspection {
    pub size: u64,
    /// The digest to pin in the plugin's `module.sha256`.
    pub sha256: Digest,
    /// The generation of `haptic:plugin` whose contracts it exports; `None` if it exports none.
    pub generation: Option<String>,
    /// Empty if it is not a plugin of a supported generation.
    pub contracts: Vec<Contract>,
    /// Whether it imports only `haptic:plugin/*`, and so can be used where pure plugins are required.
    pub pure: bool,
    /// Every import by name, sorted.
    pub imports: Vec<String>,
    /// Imports that this host rejects. Must be empty for the plugin to load.
    pub refused_imports: Vec<String>,
    /// Every export by name, sorted.
    pub exports: Vec<String>,
    /// The functions of each of its contracts, sorted.
    pub functions: Vec<String>,
}

/// The import and export names of a component.
pub(crate) struct ComponentShape {
    pub(crate) imports: Vec<String>,
    pub(crate) exports: Vec<String>,
    functions: Vec<String>,
}

/// Compiles a module in this process and inspects its type. No guest code runs, so its filters are only known after
/// [`crate::PluginHost::load`].
pub fn inspect(bytes: &[u8]) -> Result<Inspection, LoadErrorReason> {
    let engine = engine().map_err(LoadErrorReason::Runtime)?;
    let (component, _) = compile(&engine, &Compiler::InProcess, bytes, None)?;
    Ok(Inspection::new(
        bytes,
        ComponentShape::from_component(&component, &engine),
    ))
}

// === impl PluginHost ===

impl PluginHost {
    /// Like [`inspect`], but reuses a module that is already loaded or cached.
    pub fn inspect(&self, bytes: &[u8]) -> Result<Inspection, LoadErrorReason> {
        let (component, _) = self.component(Digest::compute(bytes), bytes, None)?;
        Ok(Inspection::new(
            bytes,
            ComponentShape::from_component(&component, &self.engine),
        ))
    }
}

// === impl Inspection ===

impl Inspection {
    fn new(bytes: &[u8], shape: ComponentShape) -> Self {
        Self {
            size: bytes.len() as u64,
            sha256: Digest::compute(bytes),
            generation: shape.generation().map(str::to_owned),
            contracts: shape.contracts(),
            pure: shape.impure().is_empty(),
            refused_imports: shape.forbidden_imports(),
            imports: shape.imports,
            exports: shape.exports,
            functions: shape.functions,
        }
    }
}

/// Extracts the `haptic:plugin` version from an interface name.
pub(crate) fn generation(name: &str) -> Option<&str> {
    name.strip_prefix(v1::PACKAGE)?
        .split_once('@')
        .map(|(_, version)| version)
}

/// Returns whether `name` is `interface` in a 1.x version of `haptic:plugin`.
fn is_v1_interface(name: &str, interface: &str) -> bool {
    let version_suffix = name
        .strip_prefix(v1::PACKAGE)
        .and_then(|name| name.strip_prefix(interface));
    version_suffix.is_some_and(|version| version.starts_with("@1."))
}

/// Returns whether `name` is `interface` in version 1.1.0 or a later 1.x version of `haptic:plugin`.
fn is_v1_1_interface(name: &str, interface: &str) -> bool {
    is_v1_interface(name, interface) && !name.contains("@1.0.")
}

// === impl ComponentShape ===

impl ComponentShape {
    pub(crate) fn from_component(component: &Component, engine: &Engine) -> Self {
        let ty = component.component_type();
        let mut imports: Vec<_> = ty.imports(engine).map(|(name, _)| name.to_owned()).collect();
        let mut exports = Vec::new();
        let mut functions = Vec::new();
        for (name, item) in ty.exports(engine) {
            if name.starts_with(haptic_wasm_engine::snapshot::PREFIX) {
                continue;
            }
            exports.push(name.to_owned());
            if let ComponentItem::ComponentInstance(instance) = item.ty
                && name.starts_with(v1::PACKAGE)
            {
                let contract = name.rsplit_once('@').map_or(name, |(contract, _)| contract);
                functions.extend(
                    instance
                        .exports(engine)
                        .filter(|(_, item)| matches!(item.ty, ComponentItem::ComponentFunc(_)))
                        .map(|(function, _)| format!("{contract}#{function}")),
                );
            }
        }
        imports.sort();
        exports.sort();
        functions.sort();
        Self {
            imports,
            exports,
            functions,
        }
    }

    /// Returns the version of `haptic:plugin` whose contracts the component exports.
    pub(crate) fn generation(&self) -> Option<&str> {
        self.exports.iter().find_map(|name| generation(name))
    }

    pub(crate) fn contracts(&self) -> Vec<Contract> {
        let exports = |interface| self.exports.iter().any(|name| is_v1_interface(name, interface));
        [
            (v1::AUXILIARY_FILE, Contract::AuxiliaryFile),
            (v1::RENDERED_OUTPUT, Contract::RenderedOutput),
            (v1::TEMPLATE_FILTERS, Contract::TemplateFilter),
            (v1::REQUEST_HANDLER, Contract::Request),
        ]
        .into_iter()
        .filter(|(interface, _)| exports(interface))
        .map(|(_, contract)| contract)
        .collect()
    }

    /// Returns the imports that no plugin may use.
    pub(crate) fn forbidden_imports(&self) -> Vec<String> {
        self.imports
            .iter()
            .filter(|name| !offered(name) && !is_offered_wasi(name) && !network::is_denied(name))
            .cloned()
            .collect()
    }

    /// Returns the imports that a pure plugin may not use.
    pub(crate) fn impure(&self) -> Vec<String> {
        self.imports.iter().filter(|name| !offered(name)).cloned().collect()
    }
}

fn is_offered_wasi(name: &str) -> bool {
    name.split_once('@')
        .is_some_and(|(interface, version)| wasi::OFFERED.contains(&interface) && version.starts_with("0.2."))
}

fn offered(name: &str) -> bool {
    v1::IMPORTS.iter().any(|interface| is_v1_interface(name, interface))
        || v1::GRANTED_IMPORTS
            .iter()
            .any(|interface| is_v1_1_interface(name, interface))
}
