//! Finds the state of a component, and decides whether a snapshot can hold all of it.

use wasmparser::{
    CanonicalFunction, FunctionBody, Instance, Operator, Parser, Payload, TypeRef, ValType, ValidPayload, Validator,
    types::Types,
};

use super::{MAX_REGISTERS, PREFIX};

/// The instances of a request handler live long, and the request host runs no start function for them.
const REQUEST_HANDLER: &str = "haptic:plugin/request-handler";

pub(super) struct ComponentState {
    /// The core modules, by index.
    pub(super) modules: Vec<ModuleState>,
    pub(super) instances: Vec<CoreInstance>,
    /// The sizes of the component's index spaces are in here.
    pub(super) types: Types,
}

/// What a core module defines itself.
#[derive(Default)]
pub(super) struct ModuleState {
    pub(super) memory: Option<u32>,
    /// The mutable ones.
    pub(super) globals: Vec<Global>,
    pub(super) start: Option<u32>,
    memory_count: u32,
    global_count: u32,
}

pub(super) struct Global {
    pub(super) index: u32,
    pub(super) value_type: NumberType,
}

#[derive(Clone, Copy)]
pub(super) enum NumberType {
    I32,
    I64,
    F32,
    F64,
}

/// An instance of a core module.
pub(super) struct CoreInstance {
    pub(super) index: u32,
    module: usize,
}

#[derive(Default)]
struct StateReader {
    modules: Vec<ModuleState>,
    instances: Vec<CoreInstance>,
    instance_count: u32,
    /// The number of components and modules that have started but not ended.
    depth: usize,
}

// === impl ComponentState ===

impl ComponentState {
    /// Returns `None` if the component is invalid, or has other state than one memory and a few globals.
    pub(super) fn read(component: &[u8]) -> Option<Self> {
        let mut reader = StateReader::default();
        let mut validator = Validator::new();
        let mut types = None;
        for payload in Parser::new(0).parse_all(component) {
            let payload = payload.ok()?;
            if let ValidPayload::End(ended) = validator.payload(&payload).ok()? {
                types = Some(ended);
            }
            reader.add(payload)?;
        }

        let state = Self {
            modules: reader.modules,
            instances: reader.instances,
            types: types?,
        };
        state.fits_a_snapshot().then_some(state)
    }

    /// Returns each instance with its module.
    pub(super) fn instantiated(&self) -> impl Iterator<Item = (&CoreInstance, &ModuleState)> {
        self.instances
            .iter()
            .map(|instance| (instance, &self.modules[instance.module]))
    }

    fn fits_a_snapshot(&self) -> bool {
        // A module that is imported or aliased has an index, but no section.
        if self.types.module_count() != self.modules.len() || self.instances.is_empty() {
            return false;
        }

        let memories = self.instantiated().filter(|(_, module)| module.memory.is_some());
        let globals: usize = self.instantiated().map(|(_, module)| module.globals.len()).sum();
        // Only the start function of the last instance can be delayed without changing the order of effects.
        let mut earlier = self.instantiated().take(self.instances.len() - 1);
        memories.count() == 1 && globals < MAX_REGISTERS as usize && earlier.all(|(_, module)| module.start.is_none())
    }
}

// === impl StateReader ===

impl StateReader {
    /// Returns `None` for a part that rules out a snapshot.
    fn add(&mut self, payload: Payload<'_>) -> Option<()> {
        match payload {
            Payload::Version { .. } => self.depth += 1,
            Payload::End(_) => self.depth -= 1,
            Payload::ModuleSection { .. } | Payload::InstanceSection(_) if self.depth > 1 => return None,
            Payload::ModuleSection { .. } => self.modules.push(ModuleState::default()),
            Payload::InstanceSection(instances) => {
                for instance in instances {
                    self.add_instance(&instance.ok()?);
                }
            }
            Payload::ComponentCanonicalSection(functions) => {
                for function in functions {
                    require(!creates_state(&function.ok()?))?;
                }
            }
            Payload::ComponentExportSection(exports) => {
                for export in exports {
                    let name = export.ok()?.name.name;
                    require(!name.starts_with(PREFIX) && !name.starts_with(REQUEST_HANDLER))?;
                }
            }
            Payload::ComponentStartSection { .. } => return None,
            Payload::CodeSectionEntry(body) => require(!changes_tables_or_segments(&body)?)?,
            other => {
                if let Some(module) = self.modules.last_mut() {
                    module.add(other)?;
                }
            }
        }
        Some(())
    }

    fn add_instance(&mut self, instance: &Instance<'_>) {
        if let Instance::Instantiate { module_index, .. } = instance {
            self.instances.push(CoreInstance {
                index: self.instance_count,
                module: *module_index as usize,
            });
        }
        self.instance_count += 1;
    }
}

// === impl ModuleState ===

impl ModuleState {
    fn add(&mut self, payload: Payload<'_>) -> Option<()> {
        match payload {
            Payload::ImportSection(imports) => {
                for import in imports.into_imports() {
                    match import.ok()?.ty {
                        TypeRef::Memory(_) => self.memory_count += 1,
                        TypeRef::Global(_) => self.global_count += 1,
                        _ => {}
                    }
                }
            }
            Payload::MemorySection(memories) => {
                for memory in memories {
                    let memory = memory.ok()?;
                    require(self.memory.is_none())?;
                    require(!memory.memory64 && !memory.shared && memory.page_size_log2.is_none())?;
                    self.memory = Some(self.memory_count);
                }
            }
            Payload::GlobalSection(globals) => {
                for global in globals {
                    let declared = global.ok()?.ty;
                    if declared.mutable {
                        self.globals.push(Global {
                            index: self.global_count,
                            value_type: NumberType::from_type(declared.content_type)?,
                        });
                    }
                    self.global_count += 1;
                }
            }
            Payload::ExportSection(exports) => {
                for export in exports {
                    require(!export.ok()?.name.starts_with(PREFIX))?;
                }
            }
            Payload::StartSection { func, .. } => self.start = Some(func),
            _ => {}
        }
        Some(())
    }
}

// === impl NumberType ===

impl NumberType {
    fn from_type(value_type: ValType) -> Option<Self> {
        match value_type {
            ValType::I32 => Some(Self::I32),
            ValType::I64 => Some(Self::I64),
            ValType::F32 => Some(Self::F32),
            ValType::F64 => Some(Self::F64),
            ValType::V128 | ValType::Ref(_) => None,
        }
    }
}

fn require(condition: bool) -> Option<()> {
    condition.then_some(())
}

/// Returns whether the function can create state in the runtime, such as a handle to the guest's own resource.
fn creates_state(function: &CanonicalFunction) -> bool {
    !matches!(
        function,
        CanonicalFunction::Lift { .. } | CanonicalFunction::Lower { .. } | CanonicalFunction::ResourceDrop { .. }
    )
}

/// Returns `None` if the function is malformed.
fn changes_tables_or_segments(body: &FunctionBody<'_>) -> Option<bool> {
    for operator in body.get_operators_reader().ok()? {
        if let Operator::TableSet { .. }
        | Operator::TableGrow { .. }
        | Operator::TableFill { .. }
        | Operator::TableCopy { .. }
        | Operator::TableInit { .. }
        | Operator::ElemDrop { .. }
        | Operator::DataDrop { .. } = operator.ok()?
        {
            return Some(true);
        }
    }
    Some(false)
}
