//! Applies the policies of a route's outer objects, the outermost first. Inner levels cannot change the headers that
//! these set.

use std::mem::take;

use route_model::{Block, Header};

use super::{PolicyEvaluation, PolicyResult};
use crate::{Field, Reason, headers::escape_value, response::ResponseEdit};

/// Inner logins and affinity edit their own cookies, and each level edits `connection`.
const SHARED_HEADERS: [&[u8]; 2] = [b"cookie", b"connection"];

/// The request headers that the outer levels have reserved, with the values to restore after inner edits.
#[derive(Default)]
pub(super) struct KeptHeaders {
    /// The number of the reservations that cover them.
    reservations: usize,
    fields: Vec<Field>,
    /// Inner logins and redirects need the client's `Host`, so that header is set last.
    host: Option<Vec<u8>>,
}

impl PolicyEvaluation<'_> {
    pub(super) fn pass_outer_levels(&mut self) -> PolicyResult {
        let outer = &self.target.levels[..self.target.outer_count];
        if outer.is_empty() {
            return Ok(());
        }
        self.enter_outer(0)?;
        self.count_rates(0..outer.len())?;
        for index in 0..outer.len() {
            self.enter_outer(index)?;
            self.pass_level(index)?;
            if !self.level.checks.is_empty() {
                self.prepare_outer_response(index)?;
            }
            self.run_checks()?;
            self.leave_outer(index)?;
        }
        self.run_firewalls(
            &outer
                .iter()
                .flat_map(|level| &level.firewalls)
                .map(String::as_str)
                .collect::<Vec<_>>(),
        )?;
        self.filters = &self.target.model.filters;
        self.response.hsts = None;
        self.start_object(self.target.levels.len() - 1)
    }

    /// Discards what applied only to the replies of the previous object.
    fn start_object(&mut self, index: usize) -> PolicyResult {
        self.response.cors.clear();
        self.rules.leave();
        self.target.levels[index]
            .default_copy
            .as_deref()
            .map_or(Ok(()), |names| self.copy_default_headers(names))
    }

    fn enter_outer(&mut self, index: usize) -> PolicyResult {
        if self.entered > index {
            return Ok(());
        }
        self.filters = &self.target.levels[index].filters;
        self.reached = index + 1;
        self.response.hsts = self.filters.hsts.clone().filter(|_| self.is_https);
        self.start_object(index)?;
        self.prepare_outer_response(index)?;
        self.apply_cors()?;
        if self.filters.body.is_some_and(|limit| self.body_bytes() > limit) {
            return Err(self.reply(Reason::TooLarge, 413));
        }
        self.enter_level(index)
    }

    /// Expands a level's response headers. One name can have several values, so all removals come first.
    fn prepare_outer_response(&mut self, index: usize) -> PolicyResult {
        let headers = &self.target.levels[index].response;
        let mut edits: Vec<_> = headers.iter().map(|[name, _]| ResponseEdit::remove(name)).collect();
        for [name, text] in headers {
            let value = escape_value(&self.expand(text)?);
            edits.extend((!value.is_empty()).then(|| ResponseEdit::add(name, value)));
        }
        self.response.outer.truncate(index);
        self.response.outer.push(edits);
        Ok(())
    }

    /// Applies the edits of a level that has admitted the request, and records them.
    fn leave_outer(&mut self, index: usize) -> PolicyResult {
        self.check_blocks()?;
        self.prepare_response()?;
        self.prepare_outer_response(index)?;
        let policy_edits = self.response.policy.take().unwrap_or_default();
        self.response.outer[index].extend(policy_edits.into_iter().chain(take(&mut self.response.checks)));
        self.response.cookies = Vec::new();
        self.response.always_sets_cookies = false;
        self.edit_outer_request()?;
        if self.level.policy.address_header.is_some() || self.level.policy.trusted_proxies.is_some() {
            self.identity.reserve(b"x-forwarded-for");
            self.identity.reserve(b"x-real-ip");
        }
        self.restore_kept_headers();
        if index == 0 {
            self.identity.default_response = self.rules.auth_response.clone();
        }
        self.kept.reservations = self.identity.reservation_count();
        let kept = self
            .headers
            .iter()
            .filter(|(name, _)| is_kept(name, &self.kept, &self.identity));
        self.kept.fields = kept.map(|(name, value)| (name.to_vec(), value.to_vec())).collect();
        Ok(())
    }

    fn edit_outer_request(&mut self) -> PolicyResult {
        let block_edits = self.rules.blocks.iter().map(|block: &&Block| &block.request);
        let lists: Vec<&Vec<Header>> = [&self.level.request].into_iter().chain(block_edits).collect();
        let mut edits = Vec::new();
        for list in lists {
            for (position, [name, text]) in list.iter().enumerate() {
                let is_repeated = list[..position]
                    .iter()
                    .any(|[earlier, _]| earlier.eq_ignore_ascii_case(name));
                edits.push((name, self.expand(text)?, is_repeated));
            }
        }
        for (name, value, is_repeated) in edits {
            if name.eq_ignore_ascii_case("host") {
                self.kept.host.get_or_insert(value);
            } else if is_repeated && !value.is_empty() {
                self.headers.add(name, escape_value(&value));
            } else {
                self.headers.set(name, &value);
                self.identity.reserve(name.as_bytes());
            }
        }
        Ok(())
    }

    fn restore_kept_headers(&mut self) {
        self.headers
            .remove_where(|name| is_kept(name, &self.kept, &self.identity));
        self.kept
            .fields
            .iter()
            .for_each(|(name, value)| self.headers.add(name, &**value));
    }

    /// Reverts the route's edits of the headers that the outer levels have reserved.
    pub(super) fn restore_outer_headers(&mut self) {
        if self.kept.reservations > 0 {
            self.restore_kept_headers();
        }
        if let Some(host) = self.kept.host.take() {
            self.headers.set("host", &host);
        }
    }
}

fn is_kept(name: &[u8], kept: &KeptHeaders, identity: &super::IdentityState<'_>) -> bool {
    !SHARED_HEADERS.contains(&name) && identity.is_reserved_by_first(kept.reservations, name)
}
