//! Adds functions to a component with which the host reads and restores the state of an instance.
//!
//! Wasmtime gives a host no access to a component's memory and globals. Wizer writes them into a new component, which
//! would be compiled again for each config. These functions need one compilation for all configs.
//!
//! A component gets them only if one memory and its globals are its whole state. Its start function then no longer runs
//! at instantiation: the host calls [`START`], or restores a state that includes the effects of that call.

mod accessors;
mod state;

use wasm_encoder::{Encode as _, ExportKind, SectionId};
use wasmparser::BinaryReader;

use self::state::{ComponentState, ModuleState};
use crate::sections;

/// The start of each name that is added. The functions work only on the guest's own state, so it gains nothing by
/// exporting such names itself.
pub const PREFIX: &str = "haptic-snapshot-";

/// `func()` runs the start function.
pub const START: &str = "haptic-snapshot-start";
/// `func() -> u32` counts the registers. They are the first eight bytes of the memory, and then the mutable globals.
pub const COUNT_REGISTERS: &str = "haptic-snapshot-count-registers";
/// `func(index: u32) -> u64`
pub const GET_REGISTER: &str = "haptic-snapshot-get-register";
/// `func(index: u32, value: u64)`
pub const SET_REGISTER: &str = "haptic-snapshot-set-register";
/// `func() -> list<u8>` returns the whole memory, and overwrites the first register.
pub const READ: &str = "haptic-snapshot-read";
/// `func(pages: u32)` grows the memory to that size.
pub const RESIZE: &str = "haptic-snapshot-resize";
/// `func(offset: u32)` selects where [`WRITE`] writes.
pub const SEEK: &str = "haptic-snapshot-seek";
/// `func(bytes: list<u8>)`
pub const WRITE: &str = "haptic-snapshot-write";

/// The most registers of a component. Go has about ten.
pub const MAX_REGISTERS: u32 = 64;

/// The name under which a core module exports its memory.
const MEMORY: &str = "haptic-snapshot-memory";

/// Returns the component with the functions, or `None` if it cannot have a snapshot or is invalid.
pub(crate) fn instrument(component: &[u8]) -> Option<Vec<u8>> {
    let state = ComponentState::read(component)?;

    let mut instrumented = sections::EMPTY_COMPONENT.to_vec();
    let mut modules = state.modules.iter();
    for section in sections::read(component) {
        if section.id == sections::CORE_MODULE {
            let module = export_state(section.content, modules.next()?)?;
            sections::append(&mut instrumented, section.id, &module);
        } else {
            instrumented.extend_from_slice(section.encoded);
        }
    }

    accessors::append(&mut instrumented, &state);
    Some(instrumented)
}

/// Returns a core module that exports its state, and its start function instead of running it.
fn export_state(module: &[u8], state: &ModuleState) -> Option<Vec<u8>> {
    const EXPORTS: u8 = SectionId::Export as u8;
    const START_FUNCTION: u8 = SectionId::Start as u8;
    const AFTER_EXPORTS: [u8; 5] = [
        START_FUNCTION,
        SectionId::Element as u8,
        SectionId::DataCount as u8,
        SectionId::Code as u8,
        SectionId::Data as u8,
    ];

    let existing = sections::read(module).find(|section| section.id == EXPORTS);
    let mut exports = Some(extend_exports(existing.map_or(&[0], |section| section.content), state)?);

    let mut rewritten = module.get(..sections::HEADER_BYTES)?.to_vec();
    for section in sections::read(module) {
        if let Some(exports) = exports.take_if(|_| AFTER_EXPORTS.contains(&section.id)) {
            sections::append(&mut rewritten, EXPORTS, &exports);
        }
        if !matches!(section.id, EXPORTS | START_FUNCTION) {
            rewritten.extend_from_slice(section.encoded);
        }
    }
    if let Some(exports) = exports {
        sections::append(&mut rewritten, EXPORTS, &exports);
    }
    Some(rewritten)
}

/// Returns the content of an export section with the module's state added.
fn extend_exports(existing: &[u8], state: &ModuleState) -> Option<Vec<u8>> {
    let mut added = Vec::new();
    added.extend(state.memory.map(|index| (MEMORY.to_owned(), ExportKind::Memory, index)));
    added.extend(state.start.map(|index| (START.to_owned(), ExportKind::Func, index)));
    for global in &state.globals {
        added.push((global_name(global.index), ExportKind::Global, global.index));
    }

    let mut reader = BinaryReader::new(existing, 0);
    let count = reader.read_var_u32().ok()? as usize;

    let mut content = Vec::new();
    (count + added.len()).encode(&mut content);
    content.extend_from_slice(&existing[reader.current_position()..]);
    for (name, kind, index) in added {
        name.encode(&mut content);
        kind.encode(&mut content);
        index.encode(&mut content);
    }
    Some(content)
}

fn global_name(index: u32) -> String {
    format!("{PREFIX}global-{index}")
}
