//! Selects the `location` of a snippet that handles a path.

use route_model::{Block, Location, LocationMatch};

use crate::policy::{PolicyEvaluation, PolicyResult};

impl<'a> PolicyEvaluation<'a> {
    /// Adds the blocks for the current path, and returns the innermost location. `None` stands for the route's own.
    pub(super) fn select_location(&mut self) -> PolicyResult<Option<&'a Block>> {
        let level = self.level;
        let mut chain =
            self.find_locations(level.server.as_ref(), level.policy.path.as_ref().map_or(0, String::len))?;
        if chain.is_empty() {
            self.rules.blocks.extend(&level.location);
            chain = self.find_locations(level.location.as_ref(), 0)?;
        }
        self.rules.blocks.extend(chain.iter().map(|location| &location.block));
        Ok(chain.last().map(|location| &location.block))
    }

    /// Returns the matching location with those nested in it. The first prefix must have at least `shortest` bytes.
    ///
    /// The search descends through the longest prefixes. It then tries the patterns beside them, the innermost first, and
    /// descends again from the one that matches.
    fn find_locations(&mut self, root: Option<&'a Block>, shortest: usize) -> PolicyResult<Vec<&'a Location>> {
        let Some(root) = root else { return Ok(Vec::new()) };
        let parent = |outer: &[&'a Location]| outer.last().map_or(root, |location| &location.block);
        let is_exact = |location: &&Location| location.matching == LocationMatch::Exact;
        let mut chain = Vec::new();
        let mut settled = 0;
        'descent: loop {
            while !chain.last().is_some_and(is_exact)
                && let Some(location) = self.best_prefix(parent(&chain), if chain.is_empty() { shortest } else { 0 })
            {
                chain.push(location);
            }
            for depth in (settled..=chain.len() - usize::from(chain.last().is_some_and(is_exact))).rev() {
                let is_final = chain
                    .get(depth)
                    .is_some_and(|location| location.matching != LocationMatch::Prefix);
                if !is_final && let Some(location) = self.first_pattern(parent(&chain[..depth]))? {
                    chain.truncate(depth);
                    chain.push(location);
                    settled = chain.len();
                    continue 'descent;
                }
            }
            return Ok(chain);
        }
    }

    fn best_prefix(&self, block: &'a Block, mut shortest: usize) -> Option<&'a Location> {
        let path = self.rules.path();
        let mut best = None;
        for location in &block.locations {
            let beats_route = location.path.len() >= shortest
                || best.is_none()
                    && location.matching == LocationMatch::Priority
                    && self.level.policy.pattern.is_some();
            match location.matching {
                LocationMatch::Exact if path == location.path.as_bytes() => return Some(location),
                LocationMatch::Prefix | LocationMatch::Priority
                    if beats_route && path.starts_with(location.path.as_bytes()) =>
                {
                    best = Some(location);
                    shortest = location.path.len();
                }
                _ => {}
            }
        }
        best
    }

    fn first_pattern(&mut self, block: &'a Block) -> PolicyResult<Option<&'a Location>> {
        for location in &block.locations {
            let is_match = match location.matching {
                LocationMatch::Regex => self.matches_path(&location.path)?,
                LocationMatch::Iregex => self.matches_path(&format!("(?i){}", location.path))?,
                _ => false,
            };
            if is_match {
                return Ok(Some(location));
            }
        }
        Ok(None)
    }
}
