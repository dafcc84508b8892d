//! Parses the `spoe-agent` section.

use common::DEFAULT_BUFFER_BYTES;

use crate::{
    model::{Agent, Name, has_variable},
    parse::{Line, suggestion},
};

const KEYWORDS: [&str; 11] = [
    "groups",
    "log",
    "max-frame-size",
    "max-waiting-frames",
    "maxconnrate",
    "maxerrrate",
    "messages",
    "option",
    "register-var-names",
    "timeout",
    "use-backend",
];

const OPTIONS: [&str; 10] = [
    "async",
    "continue-on-error",
    "dontlog-normal",
    "force-set-var",
    "pipelining",
    "send-frag-payload",
    "set-on-error",
    "set-process-time",
    "set-total-time",
    "var-prefix",
];

const MIN_FRAME_BYTES: u64 = 256;
/// The size of a frame's length prefix, which must also fit in the buffer.
const FRAME_LENGTH_BYTES: u64 = 4;
const MAX_TIMEOUT_MS: u64 = i32::MAX as u64;

/// Parses one line of the section.
pub(crate) fn line(line: &mut Line<'_>, agent: &mut Agent) {
    let keyword = line.words.text(usize::from(line.negated));
    if line.negated && !matches!(keyword.as_str(), "option" | "log") {
        return line.error(0, format!("`no` is not allowed before `{keyword}`; remove the line"));
    }
    match keyword.as_str() {
        "messages" => line.names(&mut agent.messages, "message"),
        "groups" => line.names(&mut agent.groups, "group"),
        "use-backend" => use_backend(line, agent),
        "timeout" => timeout(line, agent),
        "option" => option(line, agent),
        "max-frame-size" => frame_size(line),
        "maxconnrate" | "maxerrrate" | "max-waiting-frames" => {
            if number(line, &keyword).is_some() {
                warn_if_ignored(line, &keyword);
            }
        }
        "register-var-names" => variables(line),
        "log" => log(line),
        other => {
            let suggestion = suggestion(
                line.report,
                other,
                KEYWORDS.into_iter().chain(["spoe-group", "spoe-message"]),
            );
            line.error(
                0,
                format!("unknown `spoe-agent` keyword `{other}`; fix or remove it{suggestion}"),
            );
        }
    }
}

fn use_backend(line: &mut Line<'_>, agent: &mut Agent) {
    if line.words.len() != 2 {
        return line.error(2, "expected exactly one backend from haproxy.cfg: `use-backend NAME`");
    }
    if let Some(earlier) = &agent.backend {
        let name = &earlier.text;
        let number = earlier.location.line();
        line.warn(
            0,
            format!("this overrides `use-backend {name}` on line {number}; remove one of them"),
        );
    }
    agent.backend = Some(Name::from_word(line.words, 1));
}

fn timeout(line: &mut Line<'_>, agent: &mut Agent) {
    let name = match line.words.get(1) {
        Some(b"hello") => "hello",
        Some(b"idle") => "idle",
        Some(b"processing") => "processing",
        _ => {
            let word = line.words.text(1);
            let suggestion = suggestion(line.report, &word, ["hello", "idle", "processing"]);
            return line.error(
                1,
                format!("unknown timeout `{word}`; use `hello`, `idle` or `processing`{suggestion}"),
            );
        }
    };
    if line.words.len() != 3 {
        return line.error(3, format!("expected exactly one duration, e.g. `timeout {name} 500ms`"));
    }
    let text = line.words.text(2);
    let duration = without_suffix(&text);
    if duration != text && !has_variable(&text) {
        line.warn(
            2,
            format!("HAProxy reads `{text}` as `{duration}`, with a warning; write that instead"),
        );
    }
    match milliseconds(duration) {
        _ if has_variable(&text) => {}
        Err(error) => line.error(
            2,
            format!("{error}; use digits followed by us, ms, s, m, h or d, e.g. `500ms`"),
        ),
        Ok(0) if name == "processing" => {
            line.warn(
                2,
                "a timeout of 0 makes HAProxy wait for the agent indefinitely; set a duration, e.g. `500ms`",
            );
        }
        Ok(_) => {}
    }
    agent.timeouts.push(name);
    if name != "processing" {
        warn_if_ignored(line, &format!("timeout {name}"));
    }
}

/// Removes the text that follows the unit of a duration, as in `5sec`. HAProxy ignores it.
fn without_suffix(text: &str) -> &str {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let unit = ["us", "ms", "s", "m", "h", "d"]
        .into_iter()
        .find(|unit| digits > 0 && text[digits..].starts_with(unit));
    unit.map_or(text, |unit| &text[..digits + unit.len()])
}

/// Parses an HAProxy duration into milliseconds.
fn milliseconds(text: &str) -> Result<u64, String> {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let (number, unit) = text.split_at(digits);
    let number: u64 = number
        .parse()
        .map_err(|_| format!("`{text}` is not a valid duration"))?;
    let milliseconds = match unit {
        "us" => number.div_ceil(1000),
        "" | "ms" => number,
        "s" => number.saturating_mul(1000),
        "m" => number.saturating_mul(60_000),
        "h" => number.saturating_mul(3_600_000),
        "d" => number.saturating_mul(86_400_000),
        _ => return Err(format!("`{text}` is not a valid duration")),
    };
    if milliseconds > MAX_TIMEOUT_MS {
        return Err(format!("`{text}` exceeds HAProxy's maximum of 24 days"));
    }
    Ok(milliseconds)
}

fn option(line: &mut Line<'_>, agent: &mut Agent) {
    let at = 1 + usize::from(line.negated);
    let option = line.words.text(at);
    if !OPTIONS.contains(&option.as_str()) {
        let suggestion = suggestion(line.report, &option, OPTIONS);
        return line.error(
            at,
            format!("unknown `spoe-agent` option `{option}`; fix or remove it{suggestion}"),
        );
    }
    let switchable = matches!(
        option.as_str(),
        "async" | "dontlog-normal" | "pipelining" | "send-frag-payload"
    );
    if line.negated && !switchable {
        return line.error(0, format!("`option {option}` cannot be negated; remove the line"));
    }
    let takes_name = matches!(
        option.as_str(),
        "set-on-error" | "set-process-time" | "set-total-time" | "var-prefix"
    );
    let wanted = at + 1 + usize::from(takes_name);
    if line.words.len() != wanted {
        let shape = if takes_name { " NAME" } else { "" };
        return line.error(
            wanted,
            format!("wrong number of arguments; expected `option {option}{shape}`"),
        );
    }
    if takes_name {
        let name = Name::from_word(line.words, at + 1);
        variable(line, at + 1, &name.text);
        if option == "var-prefix" {
            agent.prefix = Some(name);
        }
    }
    if matches!(option.as_str(), "async" | "send-frag-payload") {
        warn_if_ignored(line, &format!("option {option}"));
    }
}

fn frame_size(line: &mut Line<'_>) {
    let Some(bytes) = number(line, "max-frame-size") else {
        return;
    };
    let max = line.rules.buffer_bytes.unwrap_or(DEFAULT_BUFFER_BYTES) - FRAME_LENGTH_BYTES;
    if bytes > max && line.rules.buffer_bytes.is_none() {
        let advice = "lower it, or add haproxy.cfg to `dataFiles` if it raises `tune.bufsize`";
        line.warn(
            1,
            format!("{bytes} exceeds {max}, the limit with HAProxy's default buffer; {advice}"),
        );
    } else if !(MIN_FRAME_BYTES..=max).contains(&bytes) {
        line.error(
            1,
            format!("{bytes} is out of range; use {MIN_FRAME_BYTES} to {max} (`tune.bufsize` minus 4)"),
        );
    }
}

/// Parses the keyword's single numeric argument. Like HAProxy, it ignores anything after the digits.
fn number(line: &mut Line<'_>, keyword: &str) -> Option<u64> {
    if line.words.len() != 2 {
        line.error(1, format!("expected exactly one integer, e.g. `{keyword} 1000`"));
        return None;
    }
    let text = line.words.text(1);
    if has_variable(&text) {
        return None;
    }
    let digits = &text[..text.bytes().take_while(u8::is_ascii_digit).count()];
    let number = if digits.is_empty() {
        0
    } else {
        digits.parse().unwrap_or(u64::MAX)
    };
    if digits != text {
        line.warn(
            1,
            format!("HAProxy reads only the leading digits of `{text}`; use an integer, e.g. `{keyword} 1000`"),
        );
    }
    Some(number)
}

fn variables(line: &mut Line<'_>) {
    if line.words.len() < 2 {
        line.error(0, "list the variables that the agent may set, or remove the line");
    }
    for index in 1..line.words.len() {
        let name = line.words.text(index);
        variable(line, index, &name);
    }
}

fn variable(line: &mut Line<'_>, index: usize, name: &str) {
    if let Some(bad) = name
        .chars()
        .find(|c| !c.is_ascii_alphanumeric() && !matches!(c, '_' | '.'))
        && !has_variable(name)
    {
        line.error(
            index,
            format!("`{bad}` is not allowed in a variable name; use letters, digits, `_` and `.`"),
        );
    }
}

fn log(line: &mut Line<'_>) {
    let enough = match line.words.get(1) {
        Some(b"global") => line.words.len() == 2,
        Some(_) if line.negated => line.words.len() == 2,
        Some(_) => line.words.len() >= 3 || has_variable(&line.words.text(1)),
        None => false,
    };
    if !enough {
        line.error(
            0,
            "expected `log global` or `log ADDRESS FACILITY`, e.g. `log 127.0.0.1:514 local0`",
        );
    }
}

fn warn_if_ignored(line: &mut Line<'_>, description: &str) {
    if line.rules.multiplexed == Some(true) {
        line.warn(
            0,
            format!("HAProxy 3.1 and later silently ignore `{description}`; remove the line"),
        );
    }
}
