//! Checks the references between the declarations in each scope.

use std::collections::{HashMap, HashSet};

use common::{Findings, LoadStatus};
use haptic_plugin_sdk::File;

use crate::{
    Rules, expression,
    model::{Agent, Event, Message, Name, NameSet, Scope, has_variable},
    parse::suggestion,
    usage::SpoeUsage,
};

const NO_EVENT: &str = "the message has no event and is never sent; add e.g. `event on-frontend-http-request`, or \
                        remove it from the agent's `messages`";

/// Reports undeclared names, unused declarations and messages that cannot be sent.
pub(crate) fn check(file: &File, scopes: &[Scope], rules: &Rules, report: &mut Findings) {
    let [unnamed, named @ ..] = scopes else { return };
    if unnamed.first().is_none() && named.is_empty() {
        let message = "the file declares no agent; add `[engine]`, a `spoe-agent` section and its messages";
        let part = if rules.usage.as_ref().is_some_and(SpoeUsage::is_unused) {
            LoadStatus::Unused
        } else {
            LoadStatus::Loaded
        };
        return report.within(part, |report| report.error(file.whole(), message));
    }
    // A filter without an engine loads the sections before the first engine, provided that they have an agent.
    let is_skipped = unnamed.agent.is_none() || rules.part(None) == LoadStatus::Unused;
    if let (Some(first), [engine, ..], true) = (unnamed.first(), named, is_skipped) {
        let engine = engine.engine().unwrap_or_default();
        report.warn(
            first.location.in_file(file),
            format!(
                "this section comes before the first engine, so a filter with `engine {engine}` skips it; move it \
                 under a `[name]` line"
            ),
        );
    }
    let has_agent = scopes.iter().any(|scope| scope.agent.is_some());
    for scope in scopes
        .iter()
        .filter(|scope| scope.name.is_some() || scope.agent.is_some() || named.is_empty())
    {
        // Without haproxy.cfg, an engine without an agent is presumably unused if the file has another one.
        let is_spare = rules.usage.is_none() && has_agent && scope.agent.is_none();
        let part = if is_spare {
            LoadStatus::Unused
        } else {
            rules.part(scope.engine())
        };
        report.within(part, |report| {
            ScopeInspection {
                file,
                scope,
                rules,
                report,
            }
            .run();
        });
    }
}

struct ScopeInspection<'a> {
    file: &'a File,
    scope: &'a Scope,
    rules: &'a Rules,
    report: &'a mut Findings,
}

impl<'a> ScopeInspection<'a> {
    fn run(mut self) {
        let scope = self.scope;
        let Some(agent) = &scope.agent else {
            let location = scope.name.as_ref().or(scope.first());
            let position = location.map_or(self.file.whole(), |name| name.location.in_file(self.file));
            self.report
                .error(position, "this engine has no `spoe-agent` section; add one");
            return;
        };
        self.agent(agent);
        let messages: HashMap<&str, &'a Message> = scope.messages.iter().map(|m| (m.name.text.as_str(), m)).collect();
        let used_groups = scope
            .groups
            .iter()
            .filter(|group| agent.groups.contains(&group.name.text));
        let sent_by_group: HashSet<&str> = used_groups.flat_map(|group| group.messages.texts()).collect();
        let has_event = |name| messages.get(name).is_some_and(|message| message.event.is_some());
        let sends_any = !sent_by_group.is_empty() || agent.messages.texts().any(has_event);
        for name in agent.messages.iter() {
            match messages.get(name.text.as_str()) {
                Some(message) if message.event.is_none() && sent_by_group.contains(name.text.as_str()) => self.warn(
                    name,
                    format!(
                        "`{}` has no event, so only its group sends it; remove it from the agent's `messages`",
                        name.text
                    ),
                ),
                Some(message) => match message.event {
                    Some((event, _)) => self.sent_at_event(message, event),
                    // HAProxy ignores the message. That breaks the engine only if it sends nothing else.
                    None if sends_any => self.warn(&message.name, NO_EVENT),
                    None => self.error(&message.name, NO_EVENT),
                },
                None => self.undeclared(name, "spoe-message", &scope.message_names),
            }
        }
        for name in agent
            .groups
            .iter()
            .filter(|name| !scope.group_names.contains(&name.text))
        {
            self.undeclared(name, "spoe-group", &scope.group_names);
        }
        let grouped = self.groups(agent, &messages);
        for message in &scope.messages {
            self.message(message, &agent.messages, &grouped);
        }
    }

    fn agent(&mut self, agent: &Agent) {
        let name = &agent.name;
        if agent.backend.is_none() {
            self.error(
                name,
                "the agent has no backend; add `use-backend NAME` with a backend from haproxy.cfg",
            );
        }
        let wanted: &[&str] = match self.rules.multiplexed {
            Some(false) => &["hello", "idle", "processing"],
            _ => &["processing"],
        };
        for timeout in wanted.iter().filter(|timeout| !agent.timeouts.contains(timeout)) {
            let message = "HAProxy waits for this agent indefinitely; add";
            self.warn(name, format!("{message} a timeout, e.g. `timeout {timeout} 500ms`"));
        }
        if agent.messages.is_empty() && agent.groups.is_empty() {
            self.warn(
                name,
                "the agent receives no messages; add `messages NAME` or `groups NAME`",
            );
        }
        let bad = name
            .text
            .chars()
            .find(|c| !c.is_ascii_alphanumeric() && !matches!(c, '_' | '.'));
        if let (Some(bad), None) = (bad, &agent.prefix)
            && !has_variable(&name.text)
        {
            let message = format!(
                "the agent name is the default variable prefix, where `{bad}` is not allowed; add `option \
                 var-prefix NAME`"
            );
            self.error(name, message);
        }
    }

    /// Checks every group, and returns the messages that belong to a group.
    fn groups(&mut self, agent: &Agent, messages: &HashMap<&str, &'a Message>) -> HashSet<&'a str> {
        let mut owners: HashMap<&str, &str> = HashMap::new();
        let mut grouped = HashSet::new();
        let scope = self.scope;
        for group in &scope.groups {
            let group_name = group.name.text.as_str();
            let used = agent.groups.contains(group_name);
            if !used {
                self.warn(
                    &group.name,
                    format!(
                        "the agent does not list this group; add `groups {group_name}` to `spoe-agent`, or remove it"
                    ),
                );
            }
            if group.messages.is_empty() {
                self.warn(
                    &group.name,
                    "the group has no messages; add `messages NAME`, or remove the group",
                );
            }
            for name in group.messages.iter() {
                let Some(message) = messages.get(name.text.as_str()) else {
                    // HAProxy resolves the messages only of the groups that the agent lists.
                    let file = self.file;
                    let rules = self.rules;
                    let undeclared = |report: &mut Findings| {
                        ScopeInspection {
                            file,
                            scope,
                            rules,
                            report,
                        }
                        .undeclared(name, "spoe-message", &scope.message_names);
                    };
                    if used {
                        undeclared(self.report);
                    } else {
                        self.report.within(LoadStatus::Unused, undeclared);
                    }
                    continue;
                };
                grouped.insert(message.name.text.as_str());
                if used && let Some(owner) = owners.insert(message.name.text.as_str(), group_name) {
                    let advice = "a message can belong to only one group, so declare a second message";
                    self.error(name, format!("`{}` is already in group `{owner}`; {advice}", name.text));
                }
            }
        }
        grouped
    }

    /// Checks that a message which the agent lists can be sent at its event.
    fn sent_at_event(&mut self, message: &Message, event: Event) {
        for fetch in &message.fetches {
            if let Err(reads) = expression::available(&fetch.text, event) {
                let fetch_name = &fetch.text;
                let event = event.name();
                let advice = "use another event or another fetch";
                self.error(fetch, format!("`{fetch_name}` reads {reads} at `{event}`; {advice}"));
            }
        }
    }

    fn message(&mut self, message: &Message, listed: &NameSet, grouped: &HashSet<&str>) {
        let name = message.name.text.as_str();
        match (listed.contains(name), grouped.contains(name), message.event) {
            (false, false, _) => self.warn(
                &message.name,
                format!("this message is never sent; add `messages {name}` to `spoe-agent` or to a group, or remove it"),
            ),
            (false, true, Some((event, location))) => self.report.warn(
                location.in_file(self.file),
                format!(
                    "the message is only in a group, which ignores its event `{}`; list it in the agent's `messages` as \
                     well, or remove the event",
                    Event::name(event)
                ),
            ),
            _ => {}
        }
        for acl in message.acls.iter().filter(|acl| !message.used_acls.contains(&acl.text)) {
            self.warn(
                acl,
                format!(
                    "no condition uses the ACL `{}`; use it in `event … if`, or remove it",
                    acl.text
                ),
            );
        }
    }

    fn undeclared(&mut self, name: &Name, section: &str, known: &NameSet) {
        if has_variable(&name.text) {
            return;
        }
        let suggestion = suggestion(self.report, &name.text, known.texts());
        let engine = self
            .scope
            .name
            .as_ref()
            .map_or(String::new(), |name| format!(" of engine `{}`", name.text));
        let text = &name.text;
        self.error(
            name,
            format!("`{section} {text}`{engine} is not declared; declare it, or remove the reference{suggestion}"),
        );
    }

    fn error(&mut self, name: &Name, message: impl Into<String>) {
        self.report.error(name.location.in_file(self.file), message);
    }

    fn warn(&mut self, name: &Name, message: impl Into<String>) {
        self.report.warn(name.location.in_file(self.file), message);
    }
}

// === impl Scope ===

impl Scope {
    /// Returns the name of the scope's first section.
    fn first(&self) -> Option<&Name> {
        let agent = self.agent.iter().map(|agent| &agent.name);
        let groups = self.groups.iter().map(|group| &group.name);
        let messages = self.messages.iter().map(|message| &message.name);
        agent
            .chain(groups)
            .chain(messages)
            .min_by_key(|name| name.location.line())
    }
}
