//! Explains the errors that HAProxy reports because the check's sandbox lacks a file, a variable or DNS.

use std::{cell::RefCell, path::Path};

use haptic_haproxy::{
    config_check::PodContents,
    file_uses::{FileRole, file_uses, loaded_words},
};
use haptic_model::{CONFIG_PATH, Finding, FindingCode, Rendered};
use haptic_render::Renderer;

use super::{LineSource, text_at};
use crate::config_check::ConfigCheckMessage;

/// Returns the next step for an error, if the sandbox is its likely cause.
pub(super) fn hint(message: &ConfigCheckMessage, rendered: &Rendered) -> Option<String> {
    let config = rendered
        .files
        .get(CONFIG_PATH)
        .filter(|_| message.file == CONFIG_PATH)?;
    let line = text_at(config, message.line)?;
    let pod = PodContents::from_files(&rendered.files);
    if let Some(hint) = missing_input(&line, &message.text, &pod, rendered) {
        return Some(hint);
    }
    let hint = if (line.contains("lua.") || line.contains("spoe")) && pod.files.values().any(Option::is_none) {
        "the check cannot read the pod's files; if one of them defines this, set its standIn in spec.haproxyPod.files"
    } else if message.text.contains("is not a valid IPv4 or IPv6 address") && !line.contains(" -f ") {
        "write an IP address or a network; the check runs in a sandbox without DNS"
    } else if message.text.contains("Lua")
        && ["Permission denied", "' not found"]
            .iter()
            .any(|symptom| message.text.contains(symptom))
    {
        "the check runs in a sandbox that has only rendered files; add what the script loads to spec.files"
    } else {
        return None;
    };
    Some(hint.to_owned())
}

/// HAProxy stops at some errors. Returns a warning for each later line that needs something that the sandbox lacks.
pub(super) fn unread_lines(messages: &[ConfigCheckMessage], rendered: &Rendered, renderer: &Renderer) -> Vec<Finding> {
    let Some(config) = rendered.files.get(CONFIG_PATH) else {
        return Vec::new();
    };
    let config = String::from_utf8_lossy(&config.content);
    let pod = PodContents::from_files(&rendered.files);
    let last = messages
        .iter()
        .filter(|message| message.file == CONFIG_PATH)
        .map(|message| message.line)
        .max();
    let warning = |(number, line): (u32, &str)| {
        // The line stands for the error that would name its files.
        let hint = missing_input(line, line, &pod, rendered)?;
        let source = LineSource::locate(CONFIG_PATH, number, rendered, renderer);
        let finding = Finding::warning(
            FindingCode::TemplateWarning,
            "this line needs something that the check lacks",
        );
        source.is_users().then(|| source.annotate(finding, 0).hint(hint))
    };
    (1..)
        .zip(config.lines())
        .filter(|(number, _)| Some(*number) > last)
        .filter_map(warning)
        .collect()
}

/// Returns the hint for a variable of `line`, or for a file of it that `error` names.
fn missing_input(line: &str, error: &str, pod: &PodContents, rendered: &Rendered) -> Option<String> {
    let unknown = RefCell::new(Vec::new());
    let words = loaded_words(line, &|name| {
        if !pod.variables.contains_key(name) && !name.starts_with("HAPTIC_") && !line.contains(&format!("{{{name}-")) {
            unknown.borrow_mut().push(name.to_owned());
        }
        pod.variables.get(name).cloned()
    });
    let config = rendered.files.get(CONFIG_PATH)?;
    let is_set = |name| String::from_utf8_lossy(&config.content).contains(&format!("setenv {name} "));
    if let Some(name) = unknown.take().iter().find(|name| !is_set(*name)) {
        return Some(format!(
            "the check runs in a sandbox without the pod's environment; give {name} an example value in \
             spec.haproxyPod.variables"
        ));
    }
    for used in file_uses(line, &words).into_iter().filter(|used| !used.is_optional) {
        let path = used.path.text.as_str();
        if pod.declaration(Path::new(path)).is_some() {
            if error.contains(".stand-in-") {
                return Some(format!(
                    "the check reads a stand-in for {path}; set its standIn in spec.haproxyPod.files"
                ));
            }
        } else if !rendered.files.contains_key(path) && (error.contains(path) || used.role == FileRole::Spoe) {
            return Some(format!(
                "the check runs in a sandbox that has only rendered files; render {path} from spec.files, or list it in \
                 spec.haproxyPod.files if the pods have it"
            ));
        }
    }
    None
}
