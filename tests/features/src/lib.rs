//! Enables the features that dev-dependencies enable, so that `cargo build` and `cargo test` share every compiled crate.
//! Release builds select the package `haptic`, which does not depend on this one.

use haptic_kubernetes as _;
use haptic_stages as _;
use insta as _;
use proptest as _;
use tokio as _;
