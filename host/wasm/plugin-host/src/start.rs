//! Creates the configured instance of a validator or of filters.

use haptic_model::traits::Contract;
use wasmtime::{Store, component::Instance};

use crate::{call::Call, plugin::LoadedPlugin};

/// An instance, or the message with which the plugin has rejected its config.
pub(crate) type Started = wasmtime::Result<Result<Instance, String>>;

impl LoadedPlugin {
    /// Creates a fresh instance that is ready for the first call of a contract. It needs the guest's stack.
    pub(crate) fn start(&self, store: &mut Store<Call>, contract: Contract) -> Started {
        let instance = self.pre.instantiate(&mut *store)?;
        if let Some(snapshot) = self.snapshots.get(&contract) {
            snapshot.restore(store, instance)?;
            return Ok(Ok(instance));
        }

        if let Some(accessors) = self.accessors {
            accessors.run_start_function(store, instance)?;
        }
        Ok(self.configure(store, instance, contract)?.map(|()| instance))
    }

    /// Only checks the types of a request handler, because its `configure` needs a policy's settings.
    fn configure(
        &self,
        store: &mut Store<Call>,
        instance: Instance,
        contract: Contract,
    ) -> wasmtime::Result<Result<(), String>> {
        let exports = &self.exports;
        match contract {
            Contract::AuxiliaryFile if let Some(indices) = &exports.auxiliary_file => {
                let guest = indices.load(&mut *store, &instance)?;
                guest.call_configure(store, &self.config)
            }
            Contract::RenderedOutput if let Some(indices) = &exports.rendered_output => {
                let guest = indices.load(&mut *store, &instance)?;
                guest.call_configure(store, &self.config)
            }
            Contract::TemplateFilter if let Some(indices) = &exports.template_filters => {
                let guest = indices.load(&mut *store, &instance)?;
                guest.call_configure(store, &self.config)
            }
            Contract::Request if let Some(indices) = &exports.request => indices.check(store, &instance).map(Ok),
            _ => Ok(Err(format!("the plugin exports no {contract}"))),
        }
    }
}
