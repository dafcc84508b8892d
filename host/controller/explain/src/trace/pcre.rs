//! Matches the patterns of routes with PCRE2, as HAProxy does.

use haptic_route_reader::RenderLookups;
use pcre2::bytes::RegexBuilder;
use request_engine::{EngineError, GroupRanges};

/// The cost of compiling and running a pattern, in bytes of the budget for lookups.
const SEARCH_BYTES: usize = 4 << 10;
/// The further cost of a search that has reached its limit of steps.
const BACKTRACKING_BYTES: usize = 512 << 10;

/// Returns the ranges of a match and of its groups.
pub(super) fn search(
    render: &mut RenderLookups<'_>,
    pattern: &str,
    subject: &[u8],
) -> Result<Option<GroupRanges>, EngineError> {
    render.spend(SEARCH_BYTES + subject.len());
    if render.is_over_budget() {
        return Err(EngineError::OverBudget);
    }

    let regex = RegexBuilder::new().jit_if_available(true).build(pattern);
    let regex = regex.map_err(|_| EngineError::InvalidPattern)?;

    let mut groups = regex.capture_locations();
    let Ok(found) = regex.captures_read(&mut groups, subject) else {
        render.spend(BACKTRACKING_BYTES);
        return Err(EngineError::Backtracking);
    };
    if found.is_none() {
        return Ok(None);
    }

    let ranges = (0..groups.len()).map(|index| groups.get(index).map(|(start, end)| start..end));
    Ok(Some(ranges.collect()))
}
