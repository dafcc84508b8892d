//! The end-to-end test harness. It runs the real `haptic` binary on a copy of the example shop, with a real HAProxy,
//! in-process backends and clients that count every wrong response. [`cluster`] does the same for controllers in a real
//! Kubernetes cluster.
//!
//! - [`Shop`] owns the manifests, addresses and backends.
//! - [`Haptic`] runs the process and captures its output.
//! - [`Load`] generates steady traffic.
//! - [`get`] and [`tls::get`] send single requests.
//!
//! Assertions about haptic belong in `tests/`. The harness links no haptic crate: it relies only on the command line,
//! the files and the traffic.
//!
//! ```text
//! test ──edits──► Shop files ──watched by──► haptic ──runs──► HAProxy ──► echo backends (in the test)
//!   └──────────────── requests, Load ──────────────────────────┘
//! ```

pub mod artifacts;
pub mod cluster;
pub mod helm;
pub mod request_plugin;
pub mod tls;
pub mod usage;

mod authority;
mod browser;
mod command;
mod curl;
mod dns;
mod echo;
mod fault;
mod guide;
mod haproxy;
mod http;
mod length;
mod library_guide;
mod load;
mod network;
mod process;
mod registry;
mod scrape;
mod secret;
mod shop;
mod sink;
mod wait;

pub use authority::{Authority, Issued, SecretVolume, Subject, Validity};
pub use browser::{Browser, ColorScheme, Scripts};
pub use command::CommandOutput;
pub use curl::Curl;
pub use dns::serve_dns;
pub use echo::Echo;
pub use fault::{STEPS, Victim};
pub use guide::Guide;
pub use haproxy::{HaproxyBuild, ProcessTable, builds};
pub use haptic_test_support::{binary, modules};
pub use http::{Connection, HttpResponse, get};
pub use length::{is_long_run, seed};
pub use library_guide::LibraryGuide;
pub use load::{Load, LoadReport, Target};
pub use network::Network;
pub use process::{Haptic, RunOptions, is_alive, stop_directory_processes};
pub use registry::{Cosign, PASSWORD, Registry, RegistryAccess, RegistryStorage, SignatureFormat, USER, docker_config};
pub use scrape::{Metric, Sample, Scrape};
pub use secret::Certificate;
pub use shop::{CONFIG, SLICES, Shop, http2_request, ingress, service};
pub use sink::{OtlpSink, Received, ReceivedSpan};
pub use wait::{eventually, exclusive, within};

/// Generates one test per HAProxy version from `async fn scenario(HaproxyBuild) -> anyhow::Result<()>`. Each names its layer.
#[macro_export]
macro_rules! on_haproxy {
    ($scenario:ident: $($(#[$layer:meta])+ $test:ident = $version:literal),+ $(,)?) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        $(#[$layer])+
        async fn $test() -> anyhow::Result<()> {
            $scenario($crate::builds(&[$version]).remove(0)).await
        }
    )+};
}
