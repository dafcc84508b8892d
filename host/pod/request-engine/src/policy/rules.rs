//! Rewrites, redirects, conditions and locations, with the semantics that nginx has for them.

mod locations;

use std::{borrow::Cow, cell::OnceCell, rc::Rc};

use route_model::{AccessControl, Block, Filters, FixedResponse, Policy, Rule};

use super::{PolicyEvaluation, PolicyExit, PolicyResult};
use crate::{
    EngineError, Field, Reason, Search, Subresponse, paths,
    pattern::{Groups, find_groups},
    routing::{Router, TargetText},
    target::PolicyLevel,
};

const MAX_LOCATION_SEARCHES: usize = 11;

/// The request as nginx's rules see it.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct RuleState<'a> {
    raw_path: &'a [u8],
    /// The decoded and normalized path. Most routes never read it.
    path: OnceCell<Vec<u8>>,
    pub(super) query: Cow<'a, [u8]>,
    pub(super) is_rewritten: bool,
    /// Whether a rewrite has happened since a location was selected.
    has_moved: bool,
    pub(super) groups: Groups,
    /// The assignments, in their order.
    pub(super) variables: Vec<(&'a str, Vec<u8>)>,
    pub(super) expanded_bytes: usize,
    /// The blocks of the current level that apply, the outermost first.
    pub(super) blocks: Vec<&'a Block>,
    /// Whether a location of a snippet handles the request, and whether it lacks a backend.
    pub(super) is_in_location: bool,
    is_not_found: bool,
    /// Whether the level's rules are running, and the headers that they have read.
    pub(super) is_running: bool,
    pub(super) read_headers: Vec<Field>,
    /// Whether the text of a `return` is being expanded.
    pub(super) is_returning: bool,
    pub(super) auth_response: Option<Rc<Subresponse>>,
}

/// The way in which a list of rules has ended.
#[derive(PartialEq)]
enum RuleFlow {
    Continue,
    Break,
    /// A location is selected again.
    Last,
    Return(u16, Vec<u8>),
}

fn is_redirect(status: u16) -> bool {
    Filters::REDIRECT_STATUSES.contains(&status.into())
}

fn escape_for_url(group: &[u8]) -> Vec<u8> {
    paths::escape(group, "\"#%?")
}

fn escape_for_query(group: &[u8]) -> Vec<u8> {
    paths::escape(group, "\"#%&+;<>?\\^`{|}")
}

// === impl RuleState ===

impl<'a> RuleState<'a> {
    pub(super) fn new(target: &'a [u8], policy: &'a Policy) -> Self {
        let (raw_path, query) = paths::split_target(target);
        let variables = policy
            .variables
            .iter()
            .map(|[name, value]| (name.as_str(), value.clone().into()))
            .collect();
        Self {
            raw_path,
            query: query.into(),
            variables,
            ..Self::default()
        }
    }

    pub(super) fn path(&self) -> &[u8] {
        self.path
            .get_or_init(|| paths::normalize(&paths::decode(self.raw_path)))
    }

    pub(super) fn enter(&mut self, level: &'a PolicyLevel) {
        self.leave();
        self.blocks.push(&level.block);
        self.auth_response = None;
        self.is_in_location = false;
    }

    pub(super) fn leave(&mut self) {
        self.blocks.clear();
        self.read_headers.clear();
    }
}

// === impl PolicyEvaluation ===

impl<'a> PolicyEvaluation<'a> {
    pub(super) fn run_rules(&mut self) -> PolicyResult {
        let level = self.level;
        if let Some(pattern) = &level.policy.pattern {
            // An encoded slash can make the decoded path leave the route.
            if !self.matches_path(pattern)? {
                return Err(self.reply(Reason::BadRequest, 400));
            }
        }
        if level.policy.rules.is_empty() && !level.has_blocks() {
            return Ok(());
        }
        if self.rules.path().contains(&0) {
            return Err(self.reply(Reason::BadRequest, 400));
        }
        self.rules.is_running = true;
        self.rules.blocks.extend(&level.server);
        let mut flow = self.run_list(level.server.as_ref().map_or(&[], |server| &server.rules))?;
        let server_path = self.rules.has_moved.then(|| paths::escape_path(self.rules.path()));
        if !matches!(flow, RuleFlow::Return(..)) {
            flow = self.run_locations()?;
        }
        self.rules.is_running = false;
        match (flow, server_path) {
            (RuleFlow::Return(status, text), _) => Err(self.respond(status, text)),
            (_, Some(path)) => self.check_server_rewrite(&path),
            _ => Ok(()),
        }
    }

    /// Runs the rules of a location. After a rewrite, it selects a location again. A path that has left the route keeps
    /// the route's backend.
    fn run_locations(&mut self) -> PolicyResult<RuleFlow> {
        let level = self.level;
        let outer = self.rules.blocks.len();
        for attempt in 0..MAX_LOCATION_SEARCHES {
            self.rules.blocks.truncate(outer);
            let location = self.select_location()?;
            self.rules.is_in_location = location.is_some();
            self.rules.is_not_found = location.is_some_and(|location| !location.proxy);
            if attempt > 0 && location.is_none() && !self.is_on_route()? {
                return Ok(RuleFlow::Break);
            }
            self.rules.has_moved = false;
            let mut flow = self.run_list(location.or(level.location.as_ref()).map_or(&[], |block| &block.rules))?;
            if flow == RuleFlow::Continue && location.is_none() {
                flow = self.run_list(&level.policy.rules)?;
            }
            if matches!(flow, RuleFlow::Break | RuleFlow::Return(..)) || !self.rules.has_moved {
                return Ok(flow);
            }
        }
        self.failure = Some(EngineError::RewriteCycle);
        Err(self.reply(Reason::InternalError, 500))
    }

    fn is_on_route(&mut self) -> PolicyResult<bool> {
        let Policy { pattern, path, .. } = &self.level.policy;
        match pattern {
            Some(pattern) => Ok(self.find_in_path(pattern)?.is_some()),
            None => Ok(path
                .as_ref()
                .is_some_and(|path| self.rules.path().starts_with(path.as_bytes()))),
        }
    }

    /// Runs rules, and adds the block of each condition that holds to the current ones.
    fn run_list(&mut self, rules: &'a [Rule]) -> PolicyResult<RuleFlow> {
        let mut lists = vec![rules.iter()];
        while let Some(list) = lists.last_mut() {
            let flow = match list.next() {
                None => {
                    lists.pop();
                    RuleFlow::Continue
                }
                Some(Rule::Break) => RuleFlow::Break,
                Some(Rule::Rewrite {
                    regex,
                    replacement,
                    flag,
                }) => self.rewrite(regex, replacement, flag)?,
                Some(Rule::Return { status, text }) => {
                    self.rules.is_returning = true;
                    let text = self.expand_with(
                        text,
                        None,
                        if is_redirect(*status) {
                            escape_for_url
                        } else {
                            <[u8]>::to_vec
                        },
                    );
                    self.rules.is_returning = false;
                    RuleFlow::Return(*status, text?)
                }
                Some(Rule::Set { variable, text }) => {
                    let value = self.expand(text)?;
                    self.rules.variables.push((variable, value));
                    RuleFlow::Continue
                }
                Some(Rule::If { condition, block }) => {
                    if self.holds(condition)? {
                        self.rules.blocks.push(block);
                        lists.push(block.rules.iter());
                    }
                    RuleFlow::Continue
                }
            };
            if flow != RuleFlow::Continue {
                return Ok(flow);
            }
        }
        Ok(RuleFlow::Continue)
    }

    /// Runs the rules of an `auth-snippet`. Returns the blocks that apply, and the status that replaces the subrequest.
    pub(super) fn run_auth_rules(&mut self, block: Option<&'a Block>) -> PolicyResult<(Vec<&'a Block>, Option<u16>)> {
        let Some(block) = block else {
            return Ok((Vec::new(), None));
        };
        let rules = &mut self.rules;
        let saved = (
            std::mem::replace(&mut rules.blocks, vec![block]),
            rules.path.clone(),
            rules.query.clone(),
            rules.is_rewritten,
        );
        let flow = self.run_list(&block.rules);
        let blocks = std::mem::take(&mut self.rules.blocks);
        (
            self.rules.blocks,
            self.rules.path,
            self.rules.query,
            self.rules.is_rewritten,
        ) = saved;
        Ok((
            blocks,
            if let RuleFlow::Return(status, _) = flow? {
                Some(status)
            } else {
                None
            },
        ))
    }

    fn matches(&mut self, pattern: &str, subject: &[u8]) -> PolicyResult<bool> {
        Ok(self
            .find(pattern, subject)?
            .map(|groups| self.rules.groups = groups)
            .is_some())
    }

    fn matches_path(&mut self, pattern: &str) -> PolicyResult<bool> {
        Ok(self
            .find_in_path(pattern)?
            .map(|groups| self.rules.groups = groups)
            .is_some())
    }

    fn find_in_path(&mut self, pattern: &str) -> PolicyResult<Option<Groups>> {
        let tenant = self.tenant();
        Ok(find_groups(
            self.environment,
            tenant,
            Search {
                pattern,
                subject: self.rules.path(),
            },
        )?)
    }

    fn holds(&mut self, [text, operator, operand]: &[String; 3]) -> PolicyResult<bool> {
        let value = self.expand(text)?;
        let is_true = match operator.trim_start_matches('!') {
            "" => !value.is_empty() && value != b"0",
            "=" => value == self.expand(operand)?,
            "~*" => self.matches(&format!("(?i){operand}"), &value)?,
            _ => self.matches(operand, &value)?,
        };
        Ok(is_true != operator.starts_with('!'))
    }

    fn rewrite(&mut self, pattern: &str, replacement: &str, flag: &str) -> PolicyResult<RuleFlow> {
        if !self.matches_path(pattern)? {
            return Ok(RuleFlow::Continue);
        }
        let (path, arguments) = replacement.split_once('?').unwrap_or((replacement, ""));
        let mut query = self.expand_with(arguments.strip_suffix('?').unwrap_or(arguments), None, escape_for_query)?;
        if !replacement.ends_with('?') && !self.rules.query.is_empty() {
            query.extend((!query.is_empty()).then_some(b'&'));
            query.extend(&*self.rules.query);
        }
        let is_url = ["http://", "https://", "$scheme"]
            .iter()
            .any(|start| path.starts_with(start));
        if is_url || ["redirect", "permanent"].contains(&flag) {
            let separator = if query.is_empty() { "" } else { "?" }.as_bytes();
            let location = [&self.expand_with(path, None, escape_for_url)?, separator, &query].concat();
            return Ok(RuleFlow::Return(if flag == "permanent" { 301 } else { 302 }, location));
        }
        self.environment
            .note(format_args!("a rewrite with the pattern {pattern} changes the path"));
        self.rules.path = self.expand_with(path, None, <[u8]>::to_vec)?.into();
        self.rules.query = query.into();
        self.rules.is_rewritten = true;
        self.rules.has_moved = true;
        Ok(match flag {
            "" => RuleFlow::Continue,
            "break" => RuleFlow::Break,
            _ => RuleFlow::Last,
        })
    }

    /// Sends the result of a `return` or of a redirecting rewrite.
    fn respond(&mut self, status: u16, text: Vec<u8>) -> PolicyExit {
        self.environment.note(format_args!("a rule responds with {status}"));
        match status {
            _ if is_redirect(status) => self.redirect(Reason::Redirect, status, &text),
            444 => PolicyExit::Close,
            _ if text.is_empty() || [204, 304].contains(&status) => self.reply(Reason::FixedResponse, status),
            _ => {
                let kind = self
                    .rules
                    .blocks
                    .iter()
                    .rev()
                    .find_map(|block| block.content_type.as_deref());
                self.reply_with(
                    Reason::FixedResponse,
                    status,
                    vec![(b"content-type".to_vec(), kind.unwrap_or("text/html").into())],
                    Some(text),
                )
            }
        }
    }

    /// Rejects a request that has passed a level's access control, if the level has snippets and the path has a `..`
    /// segment, or if the selected location has no backend.
    pub(super) fn check_blocks(&mut self) -> PolicyResult {
        // Conditions see only the resolved path, but the backend may not resolve it.
        if self.level.has_blocks() && paths::has_parent_segment(self.raw_path()) {
            return Err(self.reply(Reason::BadRequest, 400));
        }
        if self.rules.is_not_found {
            Err(self.reply(Reason::NoRoute, 404))
        } else {
            Ok(())
        }
    }

    /// A server snippet runs on every route of its host, and the request stays on its route. Its rewrite must not lead to
    /// the path of a route that has other access control.
    fn check_server_rewrite(&mut self, path: &[u8]) -> PolicyResult {
        let request = self.request;
        let mut router = Router::for_request(self.engine, self.environment, request).with_query(&self.rules.query);
        let targets = router.find_rewritten(request, path)?;
        for other in targets.iter().map(|target| TargetText::split(target)) {
            let is_denied = other.is_closed()
                || other.is_guarded()
                    && !other.is_remainder()
                    && !self.is_as_strict_as(&self.engine.target(other.parameters)?.model);
            if is_denied {
                return Err(self.reply(Reason::PathDenied, 403));
            }
        }
        Ok(())
    }

    fn is_as_strict_as(&self, other: &route_model::Target) -> bool {
        fn covers<T: PartialEq>(own: &[T], wanted: &[T]) -> bool {
            wanted.is_empty() || own == wanted
        }
        let own = &self.target.model;
        let wanted = &other.policy;
        let block = &own.policy.location;
        let wanted_block = &wanted.location;
        let denial = wanted.fixed_response.as_ref();
        let is_skipped = |denial: &FixedResponse| {
            let own = own.policy.fixed_response.as_ref();
            own.is_none_or(|own| own.exempt.is_some() && own.exempt != denial.exempt)
        };
        if denial.is_some_and(|response| (400..500).contains(&response.status) && is_skipped(response)) {
            return false;
        }
        other
            .checks
            .iter()
            .all(|check| own.checks.iter().any(|own_check| own_check.id == check.id))
            && covers(&own.policy.guards, &wanted.guards)
            && covers(&block.access, &wanted_block.access)
            && covers(&block.locations, &wanted_block.locations)
            && covers(&block.rules, &wanted_block.rules)
            && AccessControl::from(own.policy.clone()).has_conditions_of(&wanted.clone().into())
    }
}
