//! The state of an instance after `configure`, from which later instances start.
//!
//! A restored instance equals one that has run its start function and `configure`, because both are deterministic. A
//! snapshot has only the pages that they have changed, so restoring it never writes more than they would.

use haptic_wasm_engine::snapshot as names;
use wasmtime::{
    Store,
    component::{Component, ComponentExportIndex, Instance, WasmList},
};

use crate::{call::Call, plugin::LoadedPlugin};

const WASM_PAGE_BYTES: usize = 64 << 10;
/// The unit in which the kernel copies memory.
const PAGE_BYTES: usize = 4 << 10;
/// The longest list that a component can return.
const MAX_MEMORY_BYTES: u64 = (1 << 28) - 1;

/// The functions that [`haptic_wasm_engine::snapshot`] has added to a component.
#[derive(Clone, Copy)]
pub(crate) struct Accessors {
    start: ComponentExportIndex,
    count_registers: ComponentExportIndex,
    get_register: ComponentExportIndex,
    set_register: ComponentExportIndex,
    read: ComponentExportIndex,
    resize: ComponentExportIndex,
    seek: ComponentExportIndex,
    write: ComponentExportIndex,
}

pub(crate) struct Snapshot {
    accessors: Accessors,
    wasm_pages: u32,
    changes: Vec<ChangedBytes>,
    registers: Vec<u64>,
}

struct ChangedBytes {
    offset: usize,
    bytes: Vec<u8>,
}

// === impl Accessors ===

impl Accessors {
    pub(crate) fn find(component: &Component) -> Option<Self> {
        let index = |name| component.get_export_index(None, name);
        Some(Self {
            start: index(names::START)?,
            count_registers: index(names::COUNT_REGISTERS)?,
            get_register: index(names::GET_REGISTER)?,
            set_register: index(names::SET_REGISTER)?,
            read: index(names::READ)?,
            resize: index(names::RESIZE)?,
            seek: index(names::SEEK)?,
            write: index(names::WRITE)?,
        })
    }

    pub(crate) fn run_start_function(self, store: &mut Store<Call>, instance: Instance) -> wasmtime::Result<()> {
        instance.get_typed_func(&mut *store, self.start)?.call(store, ())
    }

    fn registers(self, store: &mut Store<Call>, instance: Instance) -> wasmtime::Result<Vec<u64>> {
        let count_registers = instance.get_typed_func(&mut *store, self.count_registers)?;
        let (count,): (u32,) = count_registers.call(&mut *store, ())?;

        let get = instance.get_typed_func::<(u32,), (u64,)>(&mut *store, self.get_register)?;
        let indices = 0..count.min(names::MAX_REGISTERS);
        indices.map(|index| Ok(get.call(&mut *store, (index,))?.0)).collect()
    }

    fn set_registers(self, store: &mut Store<Call>, instance: Instance, registers: &[u64]) -> wasmtime::Result<()> {
        let set = instance.get_typed_func::<(u32, u64), ()>(&mut *store, self.set_register)?;
        for (index, value) in (0..).zip(registers) {
            set.call(&mut *store, (index, *value))?;
        }
        Ok(())
    }

    /// Overwrites the first register.
    fn memory(self, store: &mut Store<Call>, instance: Instance) -> wasmtime::Result<&[u8]> {
        let read = instance.get_typed_func::<(), (WasmList<u8>,)>(&mut *store, self.read)?;

        // Nothing is copied, so the limit on results does not apply.
        let limit = store.hostcall_fuel();
        store.set_hostcall_fuel(usize::MAX);
        let result = read.call(&mut *store, ());
        store.set_hostcall_fuel(limit);

        Ok(result?.0.as_le_slice(&*store))
    }
}

// === impl Snapshot ===

impl Snapshot {
    /// Reads the state of an instance, which stays usable. Returns `None` if a part of that state is in the host.
    pub(crate) fn take(
        plugin: &LoadedPlugin,
        store: &mut Store<Call>,
        instance: Instance,
    ) -> wasmtime::Result<Option<Self>> {
        let Some(accessors) = plugin.accessors else {
            return Ok(None);
        };
        let call = store.data();
        if !call.table.is_empty() || call.has_drawn_random || call.limiter.held() > MAX_MEMORY_BYTES {
            return Ok(None);
        }

        let mut unstarted_store = plugin.store();
        let unstarted = plugin.pre.instantiate(&mut unstarted_store)?;
        let before = accessors.memory(&mut unstarted_store, unstarted)?;

        store.data_mut().restart_deadline();
        let registers = accessors.registers(store, instance)?;
        let after = accessors.memory(store, instance)?;
        let snapshot = Self {
            accessors,
            wasm_pages: u32::try_from(after.len() / WASM_PAGE_BYTES)?,
            changes: changed_pages(before, after),
            registers,
        };

        store.data_mut().restart_deadline();
        accessors.set_registers(store, instance, &snapshot.registers)?;
        Ok(Some(snapshot))
    }

    /// Gives this state to an instance whose start function has not run.
    pub(crate) fn restore(&self, store: &mut Store<Call>, instance: Instance) -> wasmtime::Result<()> {
        let resize = instance.get_typed_func::<(u32,), ()>(&mut *store, self.accessors.resize)?;
        resize.call(&mut *store, (self.wasm_pages,))?;

        let seek = instance.get_typed_func::<(u32,), ()>(&mut *store, self.accessors.seek)?;
        let write = instance.get_typed_func::<(&[u8],), ()>(&mut *store, self.accessors.write)?;
        for change in &self.changes {
            seek.call(&mut *store, (u32::try_from(change.offset)?,))?;
            write.call(&mut *store, (&change.bytes,))?;
        }

        self.accessors.set_registers(store, instance, &self.registers)
    }
}

/// Returns the pages of `after` that differ, with neighbours joined. Memory beyond `before` starts as zeros.
fn changed_pages(before: &[u8], after: &[u8]) -> Vec<ChangedBytes> {
    let original = before.chunks(PAGE_BYTES).chain(std::iter::repeat(&[0; PAGE_BYTES][..]));

    let mut changes: Vec<ChangedBytes> = Vec::new();
    for (index, (page, original)) in after.chunks(PAGE_BYTES).zip(original).enumerate() {
        if page == original {
            continue;
        }
        let offset = index * PAGE_BYTES;
        match changes.last_mut() {
            Some(last) if last.offset + last.bytes.len() == offset => last.bytes.extend_from_slice(page),
            _ => changes.push(ChangedBytes {
                offset,
                bytes: page.to_vec(),
            }),
        }
    }
    changes
}
