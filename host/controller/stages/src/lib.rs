//! Brings a render to the HAProxy pods: the event bus and one module per stage.
//!
//! Standalone mode and cluster mode start the same stages through [`wiring`] and load a configuration through
//! [`config_loader`]. No stage knows in which mode it runs.
//!
//! ```text
//! ResourceWatcher ─▶ Reconciler ─▶ Coordinator ─┬▶ DeploymentScheduler ─▶ Deployer ─▶ agents
//!                                               └▶ RenderGate ─▲
//! ```

pub mod agent;
pub mod bus;
pub mod checks;
pub mod config_loader;
pub mod coordinator;
pub mod deployer;
pub mod drift;
pub mod engine;
pub mod events;
pub mod http_fetcher;
pub mod latch;
pub mod pod;
pub mod reconciler;
pub mod render_gate;
pub mod scheduler;
mod served;
pub mod supervisor;
pub mod telemetry;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod watcher;
pub mod wiring;

#[cfg(test)]
mod validation_sequence_tests;
