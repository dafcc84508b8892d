//! The host functions of `exchange` and `telemetry`. They validate each effect, and collect it for the end of the call.

use haptic_request_api::Count;
use percent_encoding::percent_decode_str;
use wasmtime::component::Linker;

use crate::{
    call::Call,
    request::grants::{GrantedServices, Phase, define, require},
};

const MAX_TARGET_PART_BYTES: usize = 4096;
const MAX_CONTEXT_BYTES: usize = 1024;
const MAX_COUNTS: usize = 16;
const MAX_NAME_BYTES: usize = 32;
const MAX_LABEL_BYTES: usize = 64;
const MAX_FIELD_BYTES: usize = 128;

pub(super) fn link(linker: &mut Linker<Call>) -> wasmtime::Result<()> {
    let mut exchange = linker.instance("haptic:plugin/exchange@1.2.0")?;
    define(&mut exchange, "set-path", |granted, (path,)| granted.set_path(path))?;
    define(&mut exchange, "set-query", |granted, (query,)| granted.set_query(query))?;
    define(&mut exchange, "set-context", |granted, (context,)| {
        granted.set_context(context)
    })?;
    let mut telemetry = linker.instance("haptic:plugin/telemetry@1.2.0")?;
    define(&mut telemetry, "count", |granted, (name, label, amount)| {
        granted.count(Count { name, label, amount })
    })?;
    define(&mut telemetry, "set-log-field", |granted, (name, value)| {
        granted.set_log_field(name, value)
    })
}

fn ensure(condition: bool, message: impl FnOnce() -> String) -> Result<(), String> {
    if condition { Ok(()) } else { Err(message()) }
}

/// Returns whether a backend could take the path for one in a parent directory, or its start for a host.
fn may_escape(path: &str) -> bool {
    let decoded: Vec<u8> = percent_decode_str(path).collect();
    let mut segments = decoded.split(|byte| b"/\\".contains(byte));
    matches!(decoded[..], [_, b'/' | b'\\', ..])
        || segments.any(|segment| segment == b".." || segment.starts_with(b"..;"))
}

impl GrantedServices {
    fn set_path(&mut self, path: String) -> Result<(), String> {
        self.validate_target_part(&path)?;
        ensure(
            path.starts_with('/') && !path.contains('?') && !may_escape(&path),
            || "a path must start with one `/`, and have no `?` and no `..` segment".to_owned(),
        )?;
        self.effects.path = Some(path);
        Ok(())
    }

    fn set_query(&mut self, query: String) -> Result<(), String> {
        self.validate_target_part(&query)?;
        self.effects.query = Some(query);
        Ok(())
    }

    fn validate_target_part(&mut self, text: &str) -> Result<(), String> {
        self.require_request_phase()?;
        self.need(self.grants.target, "target")?;
        ensure(
            text.len() <= MAX_TARGET_PART_BYTES && text.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'#'),
            || format!("a path or query must be percent-encoded, and have at most {MAX_TARGET_PART_BYTES} bytes"),
        )
    }

    fn set_context(&mut self, context: Vec<u8>) -> Result<(), String> {
        self.require_request_phase()?;
        self.need(self.grants.responses, "responses")?;
        ensure(context.len() <= MAX_CONTEXT_BYTES, || {
            format!("a context has at most {MAX_CONTEXT_BYTES} bytes")
        })?;
        self.effects.context = context;
        Ok(())
    }

    fn require_request_phase(&self) -> Result<(), String> {
        ensure(self.phase == Phase::Request, || {
            "the request cannot change in the response phase".to_owned()
        })
    }

    fn count(&mut self, count: Count) -> Result<(), String> {
        require(self.grants.counters > 0, "counters")?;
        let is_name = count
            .name
            .bytes()
            .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'));
        ensure(is_name && (1..=MAX_NAME_BYTES).contains(&count.name.len()), || {
            format!("the name of a counter has 1 to {MAX_NAME_BYTES} of `a-z 0-9 _`")
        })?;
        let is_label = count
            .label
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"_.:/-".contains(&byte));
        ensure(is_label && count.label.len() <= MAX_LABEL_BYTES, || {
            format!("the label of a counter has up to {MAX_LABEL_BYTES} of `A-Z a-z 0-9 _ . : / -`")
        })?;
        ensure(self.effects.counts.len() < MAX_COUNTS, || {
            format!("a call can count at most {MAX_COUNTS} times")
        })?;
        self.effects.counts.push(count);
        Ok(())
    }

    fn set_log_field(&mut self, name: String, value: String) -> Result<(), String> {
        ensure(self.grants.log_fields.contains(&name), || {
            "the field is not granted; list it in `spec.request.grants.logFields` of the HAProxyPlugin".to_owned()
        })?;
        ensure(
            value.len() <= MAX_FIELD_BYTES && !value.contains(char::is_control),
            || format!("a log field has at most {MAX_FIELD_BYTES} bytes and no control characters"),
        )?;
        self.effects.log_fields.retain(|(other, _)| *other != name);
        self.effects.log_fields.push((name, value));
        Ok(())
    }
}
