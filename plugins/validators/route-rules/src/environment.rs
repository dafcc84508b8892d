//! The functions that rules can call.

use std::{cell::RefCell, collections::HashMap, sync::Arc};

use cel::{Context, Env, ExecutionError, extensions, extractors::This};
use regex_lite::Regex;

pub(crate) const MATCHES: &str = "matches";
/// Patterns are usually literals, but one may also come from a label.
const MAX_CACHED_PATTERNS: usize = 256;

thread_local! {
    static PATTERNS: RefCell<HashMap<Arc<String>, Regex>> = RefCell::default();
}

pub(crate) fn create() -> Result<Env, String> {
    let mut environment = Env::stdlib().with_optional_support(true);
    for extension in [extensions::strings, extensions::sets, extensions::network] {
        environment
            .add_extension(extension)
            .map_err(|error| error.to_string())?;
    }
    Ok(environment)
}

pub(crate) fn context(environment: Env) -> Result<Context<'static, 'static>, String> {
    let mut context = Context::with_env(Arc::new(environment));
    context
        .add_function(MATCHES, matches)
        .map_err(|error| error.to_string())?;
    Ok(context)
}

/// Replaces the crate's own function, which compiles its pattern again for each route.
fn matches(This(text): This<Arc<String>>, pattern: Arc<String>) -> Result<bool, ExecutionError> {
    PATTERNS.with_borrow_mut(|patterns| {
        if let Some(regex) = patterns.get(&pattern) {
            return Ok(regex.is_match(&text));
        }
        let regex = Regex::new(&pattern).map_err(|error| ExecutionError::function_error(MATCHES, error))?;
        let is_match = regex.is_match(&text);
        if patterns.len() < MAX_CACHED_PATTERNS {
            patterns.insert(pattern, regex);
        }
        Ok(is_match)
    })
}
