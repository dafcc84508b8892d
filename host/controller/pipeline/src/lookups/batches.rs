//! Passes many items to a filter of the plugin `explain`, within its limits.

use haptic_model::ObjectRef;
use haptic_plugin_loader::BuiltinError;
use serde_json::Value;

/// The size of one call's input, which keeps it far below the plugin's limits of time and memory.
const BATCH_BYTES: usize = 512 << 10;
/// The size of an item without its texts.
const ITEM_BYTES: usize = 100;

/// An element of a filter's input.
pub trait BatchItem {
    fn owner(&self) -> usize;
    fn object(&self) -> Option<&ObjectRef>;
    fn bytes(&self) -> usize;
    fn to_json(&self) -> Value;
}

/// Calls a filter for all items. It halves a batch that is too large or fails, so that an item costs only itself.
pub fn call_in_batches<I: BatchItem, T>(
    items: &[I],
    call: &mut dyn FnMut(Value) -> Result<Vec<T>, BuiltinError>,
    on_failure: &mut dyn FnMut(&I, BuiltinError) -> Vec<T>,
) -> Vec<T> {
    let Some(first) = items.first() else { return Vec::new() };
    if items.len() == 1 || items.iter().map(|item| ITEM_BYTES + item.bytes()).sum::<usize>() <= BATCH_BYTES {
        match call(items.iter().map(BatchItem::to_json).collect()) {
            Ok(results) => return results,
            Err(error) if items.len() == 1 => return on_failure(first, error),
            Err(_) => {}
        }
    }
    // The items of one object stay together if possible.
    let middle = items.len() / 2;
    let boundaries = (1..items.len()).filter(|index| items[index - 1].owner() != items[*index].owner());
    let (start, end) = items.split_at(boundaries.min_by_key(|index| index.abs_diff(middle)).unwrap_or(middle));
    let mut results = call_in_batches(start, call, on_failure);
    results.extend(call_in_batches(end, call, on_failure));
    results
}
