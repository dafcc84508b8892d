//! Enables the features that dev-dependencies enable, so that `cargo build` and `cargo test` share every compiled crate.
//! Release builds select the package `haptic`, which does not depend on this one.
