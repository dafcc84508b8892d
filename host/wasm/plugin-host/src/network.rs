//! Links WASI's sockets and HTTP to functions that deny every call.
//!
//! The default commands of componentize-py and jco import these interfaces whether or not the code uses them. The
//! definitions come from the component's own import types, so no implementation of a network is linked at all.

use wasmtime::{
    StoreContextMut,
    component::{
        Component, InstancePre, Linker, Resource, ResourceType, Val,
        types::{ComponentFunc, ComponentItem, Type},
    },
};

use crate::{call::Call, failure::AbortReason};

const PACKAGES: [&str; 2] = ["wasi:sockets/", "wasi:http/"];
/// The one function that cannot return an error, but precedes every attempt to use a socket.
const INSTANCE_NETWORK: &str = "instance-network";

/// The type of every resource of these interfaces.
struct Denied;

pub(crate) fn is_denied(import: &str) -> bool {
    PACKAGES.iter().any(|package| import.starts_with(package)) && import.contains("@0.2.")
}

/// Resolves the imports of a component.
pub(crate) fn link(linker: &Linker<Call>, component: &Component) -> wasmtime::Result<InstancePre<Call>> {
    let engine = linker.engine();
    let component_type = component.component_type();
    if !component_type.imports(engine).any(|(name, _)| is_denied(name)) {
        return linker.instantiate_pre(component);
    }

    let mut linker = linker.clone();
    // An interface also lists the resources that it takes from earlier ones. Those must not be defined again.
    let mut resources = Vec::new();
    for (interface, import) in component_type.imports(engine) {
        let ComponentItem::ComponentInstance(instance) = import.ty else {
            continue;
        };
        let mut definitions = is_denied(interface).then(|| linker.instance(interface)).transpose()?;

        for (name, export) in instance.exports(engine) {
            match (export.ty, &mut definitions) {
                (ComponentItem::Resource(resource), definitions) if !resources.contains(&resource) => {
                    resources.push(resource);
                    if let Some(definitions) = definitions {
                        definitions.resource(name, ResourceType::host::<Denied>(), |_, _| Ok(()))?;
                    }
                }
                (ComponentItem::ComponentFunc(_), Some(definitions)) if name == INSTANCE_NETWORK => {
                    definitions.func_wrap(name, |_, ()| Ok((Resource::<Denied>::new_own(0),)))?;
                }
                (ComponentItem::ComponentFunc(_), Some(definitions)) => definitions.func_new(name, deny)?,
                _ => {}
            }
        }
    }
    linker.instantiate_pre(component)
}

/// Returns the error for a denied access if the function has one, and otherwise stops the guest.
fn deny(
    mut store: StoreContextMut<'_, Call>,
    function: ComponentFunc,
    _: &[Val],
    results: &mut [Val],
) -> wasmtime::Result<()> {
    let (Some(error), [result]) = (function.results().find_map(denial), results) else {
        return Err(store.data_mut().abort(AbortReason::Network));
    };

    *result = Val::Result(Err(Some(Box::new(error))));
    Ok(())
}

fn denial(result: Type) -> Option<Val> {
    let Type::Result(result) = result else { return None };
    match result.err()? {
        Type::Enum(codes) => {
            let code = codes.names().find(|code| *code == "access-denied")?;
            Some(Val::Enum(code.to_owned()))
        }
        Type::Variant(codes) => {
            let code = codes.cases().find(|code| code.name == "HTTP-request-denied")?;
            Some(Val::Variant(code.name.to_owned(), None))
        }
        _ => None,
    }
}
