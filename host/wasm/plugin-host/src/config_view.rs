//! Gives the SDK's view of haproxy.cfg to a validator in any language, as one more file of its request.

use haptic_model::{File, FileKind, FilePath, FileSet};
use haptic_plugin_sdk::{HaproxyConfig, RenderedOutput, haproxy::VIEW_PATH};

/// The custom section with which a module requests the view. Its content is the version, `v1`.
pub const CONFIG_VIEW_SECTION: &str = "haptic.config-view";

pub(crate) fn is_requested(module: &[u8]) -> bool {
    haptic_wasm_engine::sections::find_custom(module, CONFIG_VIEW_SECTION) == Some(b"v1")
}

/// Returns the files with the view of `config` added.
pub(crate) fn add(files: &FileSet, config: &File) -> Result<FileSet, String> {
    // The view reads only crt-lists, which may also be general files.
    let lists = files
        .values()
        .filter(|file| matches!(file.kind, FileKind::CrtList | FileKind::General));
    let request = RenderedOutput {
        config: copy(config),
        files: lists.map(copy).collect(),
        now: 0,
    };
    let text = HaproxyConfig::of(&request)
        .to_json_lines()
        .map_err(|error| error.to_string())?;

    let path = FilePath::new(VIEW_PATH).expect("the path is a constant");
    Ok(files.update(path.clone(), File::new(path, FileKind::General, text)))
}

fn copy(file: &File) -> haptic_plugin_sdk::File {
    haptic_plugin_sdk::File::in_memory(file.path.as_str(), file.content.to_vec())
}
