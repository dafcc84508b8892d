//! Bindings generated from `wit/`. Not part of the public API: only the [`crate::export!`] macro refers to them.
#![allow(
    missing_docs,
    unsafe_code,
    unreachable_pub,
    clippy::pedantic,
    clippy::allow_attributes_without_reason,
    reason = "generated"
)]

/// The imports that all contracts share.
pub mod imports {
    wit_bindgen::generate!({
        path: "../wit/haptic-plugin-1.2.0",
        world: "haptic:plugin/imports",
        generate_all,
    });
}

/// Exports of an auxiliary-file validator.
pub mod auxiliary_file {
    wit_bindgen::generate!({
        path: "../wit/haptic-plugin-1.2.0",
        world: "haptic:plugin/auxiliary-file",
        with: {
            "haptic:plugin/types@1.2.0": crate::bindings::imports::haptic::plugin::types,
            "haptic:plugin/files@1.2.0": crate::bindings::imports::haptic::plugin::files,
            "haptic:plugin/logging@1.2.0": crate::bindings::imports::haptic::plugin::logging,
        },
        pub_export_macro: true,
        export_macro_name: "export_auxiliary_file",
    });
}

/// Exports of a rendered-output validator.
pub mod rendered_output {
    wit_bindgen::generate!({
        path: "../wit/haptic-plugin-1.2.0",
        world: "haptic:plugin/rendered-output",
        with: {
            "haptic:plugin/types@1.2.0": crate::bindings::imports::haptic::plugin::types,
            "haptic:plugin/files@1.2.0": crate::bindings::imports::haptic::plugin::files,
            "haptic:plugin/logging@1.2.0": crate::bindings::imports::haptic::plugin::logging,
        },
        pub_export_macro: true,
        export_macro_name: "export_rendered_output",
    });
}

/// Exports of template filters.
pub mod filters {
    wit_bindgen::generate!({
        path: "../wit/haptic-plugin-1.2.0",
        world: "haptic:plugin/filters",
        with: {
            "haptic:plugin/types@1.2.0": crate::bindings::imports::haptic::plugin::types,
            "haptic:plugin/files@1.2.0": crate::bindings::imports::haptic::plugin::files,
            "haptic:plugin/logging@1.2.0": crate::bindings::imports::haptic::plugin::logging,
        },
        pub_export_macro: true,
        export_macro_name: "export_filters",
    });
}

/// Exports of a request handler, and the imports that only it can use.
pub mod request {
    wit_bindgen::generate!({
        path: "../wit/haptic-plugin-1.2.0",
        world: "haptic:plugin/request-response",
        with: {
            "haptic:plugin/types@1.2.0": crate::bindings::imports::haptic::plugin::types,
            "haptic:plugin/logging@1.2.0": crate::bindings::imports::haptic::plugin::logging,
            "haptic:plugin/secrets@1.2.0": generate,
            "haptic:plugin/http@1.2.0": generate,
            "haptic:plugin/state@1.2.0": generate,
            "haptic:plugin/data@1.2.0": generate,
            "haptic:plugin/exchange@1.2.0": generate,
            "haptic:plugin/telemetry@1.2.0": generate,
        },
        pub_export_macro: true,
        export_macro_name: "export_request",
    });
}
