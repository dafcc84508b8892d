//! Appends a core module that accesses the state of the others, and exports its functions from the component.

use wasm_encoder::{
    Alias, CanonicalFunctionSection, CanonicalOption, ComponentAliasSection, ComponentExportKind,
    ComponentExportSection, ComponentSection as _, ComponentTypeSection, ComponentValType, ExportKind, InstanceSection,
    ModuleArg, PrimitiveValType,
};

use super::{
    COUNT_REGISTERS, GET_REGISTER, MEMORY, READ, RESIZE, SEEK, SET_REGISTER, START, WRITE, global_name,
    state::{ComponentState, NumberType},
};
use crate::sections;

const U32: ComponentValType = ComponentValType::Primitive(PrimitiveValType::U32);
const U64: ComponentValType = ComponentValType::Primitive(PrimitiveValType::U64);

struct Signature {
    name: &'static str,
    parameters: Vec<(&'static str, ComponentValType)>,
    result: Option<ComponentValType>,
}

/// The parts of `accessors.wat` that depend on the component.
#[derive(Default)]
struct ModuleText {
    imports: String,
    start: &'static str,
    getters: String,
    setters: String,
    globals: u32,
}

pub(super) fn append(component: &mut Vec<u8>, state: &ComponentState) {
    let counts = state.types.as_ref();
    sections::append(component, sections::CORE_MODULE, &ModuleText::new(state).assemble());

    let mut instances = InstanceSection::new();
    let arguments = state.instances.iter().map(|instance| instance.index);
    instances.instantiate(
        counts.module_count(),
        arguments.map(|index| (index.to_string(), ModuleArg::Instance(index))),
    );
    instances.append_to_component(component);

    // Each new item gets the next index of its kind.
    let accessors = counts.core_instance_count();
    let memory = counts.memory_count();
    let realloc = counts.function_count();
    let byte_list = counts.component_type_count();

    let mut aliases = ComponentAliasSection::new();
    let mut types = ComponentTypeSection::new();
    let mut functions = CanonicalFunctionSection::new();
    let mut exports = ComponentExportSection::new();
    for (instance, _) in state.instantiated().filter(|(_, module)| module.memory.is_some()) {
        aliases.alias(core_export(instance.index, ExportKind::Memory, MEMORY));
    }
    aliases.alias(core_export(accessors, ExportKind::Func, "realloc"));
    types.defined_type().list(PrimitiveValType::U8);

    for (index, signature) in (0..).zip(signatures(ComponentValType::Type(byte_list))) {
        aliases.alias(core_export(accessors, ExportKind::Func, signature.name));
        types.function().params(signature.parameters).result(signature.result);

        let options = [CanonicalOption::Memory(memory), CanonicalOption::Realloc(realloc)];
        functions.lift(realloc + 1 + index, byte_list + 1 + index, options);
        let lifted = counts.component_function_count() + index;
        exports.export(signature.name, ComponentExportKind::Func, lifted, None);
    }

    aliases.append_to_component(component);
    types.append_to_component(component);
    functions.append_to_component(component);
    exports.append_to_component(component);
}

fn core_export(instance: u32, kind: ExportKind, name: &str) -> Alias<'_> {
    Alias::CoreInstanceExport { instance, kind, name }
}

fn signatures(byte_list: ComponentValType) -> impl Iterator<Item = Signature> {
    let table = [
        (START, vec![], None),
        (COUNT_REGISTERS, vec![], Some(U32)),
        (GET_REGISTER, vec![("index", U32)], Some(U64)),
        (SET_REGISTER, vec![("index", U32), ("value", U64)], None),
        (READ, vec![], Some(byte_list)),
        (RESIZE, vec![("pages", U32)], None),
        (SEEK, vec![("offset", U32)], None),
        (WRITE, vec![("bytes", byte_list)], None),
    ];
    table.into_iter().map(|(name, parameters, result)| Signature {
        name,
        parameters,
        result,
    })
}

impl ModuleText {
    fn new(state: &ComponentState) -> Self {
        let mut text = Self::default();
        for (instance, module) in state.instantiated() {
            if module.memory.is_some() {
                text.import(instance.index, MEMORY, "memory 0");
            }
            if module.start.is_some() {
                text.import(instance.index, START, "func $start");
                text.start = "(call $start)";
            }
            for global in &module.globals {
                text.add_register(instance.index, &global_name(global.index), global.value_type);
            }
        }
        text
    }

    fn import(&mut self, instance: u32, name: &str, item: &str) {
        self.imports += &format!(r#"(import "{instance}" "{name}" ({item}))"#);
    }

    fn add_register(&mut self, instance: u32, name: &str, value_type: NumberType) {
        let (type_name, to_bits, from_bits) = match value_type {
            NumberType::I32 => ("i32", "i64.extend_i32_u", "i32.wrap_i64"),
            NumberType::I64 => ("i64", "", ""),
            NumberType::F32 => (
                "f32",
                "i32.reinterpret_f32 i64.extend_i32_u",
                "i32.wrap_i64 f32.reinterpret_i32",
            ),
            NumberType::F64 => ("f64", "i64.reinterpret_f64", "f64.reinterpret_i64"),
        };
        self.import(instance, name, &format!("global (mut {type_name})"));

        let global = self.globals;
        self.globals += 1;
        let is_selected = format!("(i32.eq (local.get $index) (i32.const {}))", self.globals);
        self.getters += &format!("(if {is_selected} (then global.get {global} {to_bits} return))");
        self.setters += &format!("(if {is_selected} (then local.get $value {from_bits} global.set {global} return))");
    }

    fn assemble(self) -> Vec<u8> {
        let text = include_str!("accessors.wat")
            .replace("@imports", &self.imports)
            .replace("@start", self.start)
            .replace("@count", &(self.globals + 1).to_string())
            .replace("@getters", &self.getters)
            .replace("@setters", &self.setters);
        wat::parse_str(text).expect("the text has only constants and numbers")
    }
}
