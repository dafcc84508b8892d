//! Writes the JSON Schemas that `haptic plugin build` embeds. Only the macro [`schemas!`](crate::schemas) uses it.

use std::{env, fs, path::Path};

use schemars::{JsonSchema, generate::SchemaSettings};

/// `haptic plugin build` sets this variable.
const WRITE_VARIABLE: &str = "HAPTIC_WRITE_SCHEMAS";

/// Declares the types of the plugin's `config` and of a request handler's `settings`, which derive
/// `schemars::JsonSchema`. Their doc comments become the descriptions that `haptic plugin inspect` shows.
///
/// ```
/// #[derive(serde::Deserialize, schemars::JsonSchema)]
/// struct Config {
///     /// The maximum line length in bytes.
///     max: usize,
/// }
///
/// haptic_plugin_sdk::schemas! { config: Config }
/// ```
///
/// It adds a unit test, so the module does not grow. `haptic plugin build` runs that test to write `config.schema.json`
/// and `settings.schema.json`. In `cargo test`, it fails if such a file is outdated.
#[macro_export]
macro_rules! schemas {
    ($($name:ident: $type:ty),+ $(,)?) => {
        #[test]
        fn haptic_schemas() {
            $($crate::schema::update::<$type>(env!("CARGO_MANIFEST_DIR"), stringify!($name));)+
        }
    };
}

/// Writes the file of a schema, or compares it.
///
/// # Panics
///
/// Panics if the file is outdated or cannot be written.
pub fn update<T: JsonSchema>(project: &str, name: &str) {
    assert!(
        matches!(name, "config" | "settings"),
        "`{name}` has no schema; write `config` or `settings`"
    );
    let settings = SchemaSettings::default().with(|settings| settings.inline_subschemas = true);
    let schema = settings.into_generator().into_root_schema_for::<T>().to_value();

    let path = Path::new(project).join(format!("{name}.schema.json"));
    let stored = fs::read(&path).unwrap_or_default();
    if serde_json::from_slice(&stored).ok().as_ref() == Some(&schema) {
        return;
    }

    assert!(
        env::var_os(WRITE_VARIABLE).is_some(),
        "{} is outdated; run `haptic plugin build`, or the tests with {WRITE_VARIABLE}=1",
        path.display()
    );
    if let Err(error) = fs::write(&path, format!("{schema:#}\n")) {
        panic!("writing {}: {error}", path.display());
    }
}
