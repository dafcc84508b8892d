//! `result_of`, `results_of` and `returns`, which let a macro return a value instead of text.

use std::cell::RefCell;

use minijinja::{
    Error, State, Value,
    value::{Rest, ValueOrKwargs},
};

use crate::{builtins::lists::items, failure::Cause, session::safe, sink::BACKEND_MARK};

thread_local! {
    /// The result of the innermost `result_of` on this thread, or `None` outside of any.
    static RESULT: RefCell<Option<Value>> = const { RefCell::new(None) };
}

/// `result_of(macro, arguments…)`: calls the macro, and returns the last value that it passed to `returns`, or none.
pub(crate) fn call_for_result(
    state: &mut State,
    callee: Value,
    arguments: Rest<ValueOrKwargs>,
) -> Result<Value, Error> {
    call(state, &callee, &arguments.into_values())
}

/// `results_of(macro, items)`: returns the result of the macro for each item.
pub(crate) fn map_to_results(state: &mut State, callee: Value, list: &Value) -> Result<Value, Error> {
    items(state, list, "results_of")?
        .into_iter()
        .map(|item| call(state, &callee, &[item]))
        .collect()
}

fn call(state: &mut State, callee: &Value, arguments: &[Value]) -> Result<Value, Error> {
    capture(|| callee.call(state, arguments))
}

/// Returns the last value that `render` has passed to `returns`.
pub(crate) fn capture(render: impl FnOnce() -> Result<Value, Error>) -> Result<Value, Error> {
    let outer = RESULT.replace(Some(Value::from(())));
    let text = render();
    let result = RESULT.replace(outer);
    let is_blank = |text: &str| text.split(BACKEND_MARK).step_by(2).all(|part| part.trim().is_empty());
    if !text?.as_str().is_some_and(is_blank) {
        let cause = Cause::usage("`result_of` needs a macro that prints nothing, because its text would be lost");
        return Err(cause
            .hint("pass the result to `returns`, or call the macro directly")
            .into());
    }
    Ok(result.unwrap_or_default())
}

/// `returns(value)`: sets the result of the enclosing `result_of`. The macro continues.
pub(crate) fn returns(value: Value) -> Result<Value, Error> {
    let previous = RESULT.with_borrow_mut(|result| result.as_mut().map(|result| std::mem::replace(result, value)));
    previous
        .map(|_| safe(""))
        .ok_or_else(|| Cause::usage("call a macro that uses `returns` with `result_of`").into())
}
