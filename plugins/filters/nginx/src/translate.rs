//! The translation of a snippet's blocks.

use crate::{
    directives, headers,
    model::{Block, IgnoredDirective, Location, Match, Problem, Rule, Snippet, printable},
    regex, rules,
    syntax::{self, Directive},
    variables::{ExtraVariables, Variables},
};

/// The kind of block that a directive is in.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum BlockKind {
    Server,
    ServerIf,
    /// The location that ingress-nginx generates for an Ingress path. It always proxies.
    IngressPath,
    /// A location that the snippet defines.
    Location,
    LocationIf,
    /// The location of the auth subrequest.
    Auth,
    AuthIf,
}

impl BlockKind {
    /// Returns whether nginx allows a directive here and haptic can apply it, or `None` if it is never translated.
    fn allows(self, name: &str) -> Option<bool> {
        let main = matches!(self, Self::Server | Self::IngressPath | Self::Location);
        Some(match name {
            "return" | "set" => true,
            "rewrite" | "break" => !matches!(self, Self::Auth | Self::AuthIf),
            "if" | "proxy_set_header" | "grpc_set_header" => main || self == Self::Auth,
            "more_set_input_headers" | "more_clear_input_headers" => self != Self::ServerIf,
            "add_header" | "expires" | "more_set_headers" | "more_clear_headers" => main || self == Self::LocationIf,
            "allow" | "deny" | "auth_request_set" | "default_type" | "location" | "proxy_hide_header" => main,
            "internal" | "proxy_pass" => matches!(self, Self::IngressPath | Self::Location),
            _ => return None,
        })
    }

    fn description(self) -> &'static str {
        match self {
            Self::Server => "outside a `location`",
            Self::ServerIf => "in an `if` outside a `location`",
            Self::IngressPath | Self::Location => "in a `location`",
            Self::LocationIf => "in an `if`",
            Self::Auth => "in an auth snippet",
            Self::AuthIf => "in an `if` in an auth snippet",
        }
    }
}

/// Translates a snippet. `foreign` names the variables that other snippets define.
pub(crate) fn snippet(text: &str, scope: BlockKind, foreign: &[String]) -> Snippet {
    let directives = match syntax::parse(text) {
        Ok(directives) => directives,
        Err(problem) => {
            return Snippet {
                problems: vec![problem],
                ..Snippet::default()
            };
        }
    };
    let variables = Variables::new(&directives, foreign);
    let mut translator = Translator {
        variables,
        ignored: Vec::new(),
        problems: Vec::new(),
    };
    let block = translator.block(&directives, Frame::new(scope));
    let Translator {
        variables,
        ignored,
        problems,
    } = translator;
    Snippet {
        block,
        variables: variables.into_own(),
        ignored,
        problems,
    }
}

/// The state of the block that is being translated.
struct Frame<'a> {
    scope: BlockKind,
    /// The match type and path of a location that the snippet defines.
    location: Option<(Match, &'a str)>,
    /// The group names of the enclosing `if`, until a `rewrite` replaces its captures.
    groups: Vec<String>,
    internal: bool,
    block: Block,
}

impl Frame<'_> {
    fn new(scope: BlockKind) -> Self {
        Self {
            scope,
            location: None,
            groups: Vec::new(),
            internal: false,
            block: Block::default(),
        }
    }
}

struct Translator {
    variables: Variables,
    ignored: Vec<IgnoredDirective>,
    problems: Vec<Problem>,
}

impl Translator {
    fn block(&mut self, directives: &[Directive], mut frame: Frame<'_>) -> Block {
        let returns_no_body = directives
            .iter()
            .any(|directive| directive.name == "return" && directive.arguments.len() == 1);
        for directive in directives {
            let line = directive.line;
            let name = printable(&directive.name);
            let redundant =
                is_redundant(directive, frame.scope) || (returns_no_body && headers::declares_empty_body(directive));
            if directives::has_no_effect(directive) || (redundant && directive.block.is_none()) {
                self.ignored.push(IgnoredDirective { line, directive: name });
            } else if let Err(message) = self.directive(directive, &mut frame) {
                // Where ingress-nginx proxies, `try_files` keeps requests from the backend.
                let diverts = name == "try_files" && matches!(frame.scope, BlockKind::IngressPath | BlockKind::Auth);
                let restricts = diverts || directives::can_restrict(directive);
                self.problems.push(Problem {
                    line,
                    directive: name,
                    message,
                    restricts,
                });
            }
        }
        if frame.internal {
            // This precedes all other directives, and nested locations inherit it.
            return Block {
                rules: vec![Rule::Return {
                    status: 404,
                    text: String::new(),
                }],
                ..Block::default()
            };
        }
        frame.block.proxy &= !directives.iter().any(|directive| directive.name == "try_files");
        frame.block
    }

    fn directive(&mut self, directive: &Directive, frame: &mut Frame<'_>) -> Result<(), String> {
        let name = directive.name.as_str();
        if !frame.scope.allows(name).ok_or_else(|| directives::unsupported(name))? {
            return Err(format!(
                "the directive is not supported {}; move or remove it",
                frame.scope.description()
            ));
        }
        match (name, &directive.block) {
            ("if", Some(_)) => self.conditional(directive, frame),
            ("location", Some(_)) => self.location(directive, frame),
            ("if" | "location", None) => Err("expected a block in `{` and `}`".into()),
            (_, Some(_)) => Err("unexpected `{`; quote an argument that contains it".into()),
            (_, None) => self.simple(directive, frame),
        }
    }

    /// Translates a directive without a block.
    fn simple(&self, directive: &Directive, frame: &mut Frame<'_>) -> Result<(), String> {
        let variables = &self.variables;
        let block = &mut frame.block;
        match (directive.name.as_str(), directive.words().as_slice()) {
            ("return", words) => {
                block
                    .rules
                    .push(rules::respond(words, variables, ExtraVariables::Groups(&frame.groups))?);
            }
            ("rewrite", words) => {
                frame.groups.clear();
                block.rules.push(rules::rewrite(words, variables)?);
            }
            ("set", words) => {
                let [variable, text] = rules::assignment(words, variables, ExtraVariables::Groups(&frame.groups))?;
                block.rules.push(Rule::Set { variable, text });
            }
            ("auth_request_set", words) => {
                block
                    .auth_set
                    .push(rules::assignment(words, variables, ExtraVariables::AuthResponse)?);
            }
            ("break", []) => block.rules.push(Rule::Break),
            ("internal", []) => frame.internal = true,
            ("break" | "internal", _) => return Err("expected no arguments".into()),
            (action @ ("allow" | "deny"), words) => block.access.push([action.to_owned(), rules::network(words)?]),
            ("default_type", [media_type]) if !media_type.contains(|char: char| char.is_control() || char == '$') => {
                block.content_type = Some((*media_type).to_owned()).filter(|media_type| !media_type.is_empty());
            }
            ("default_type", _) => return Err("expected one media type, such as `text/plain`".into()),
            ("proxy_pass", _) if directives::is_backend_pass(directive) => block.proxy = true,
            ("proxy_pass", _) => {
                return Err("only `http://upstream_balancer` is supported; add an Ingress path for the target".into());
            }
            ("expires", words) => block.response.push(headers::expires(words)?),
            ("add_header" | "proxy_hide_header" | "more_set_headers" | "more_clear_headers", _) => {
                block.response.extend(headers::response(directive, variables)?);
            }
            ("proxy_set_header" | "grpc_set_header" | "more_set_input_headers" | "more_clear_input_headers", _) => {
                block.request.extend(headers::request(directive, variables)?);
            }
            (name, _) => return Err(directives::unsupported(name).into()),
        }
        Ok(())
    }

    fn conditional(&mut self, directive: &Directive, frame: &mut Frame<'_>) -> Result<(), String> {
        let rules::Condition { terms, groups } = rules::condition(&directive.words(), &self.variables)?;
        let scope = match frame.scope {
            BlockKind::Server => BlockKind::ServerIf,
            BlockKind::Auth => BlockKind::AuthIf,
            _ => BlockKind::LocationIf,
        };
        let block = self.block(
            directive.children(),
            Frame {
                groups,
                ..Frame::new(scope)
            },
        );
        frame.block.rules.push(Rule::If {
            condition: terms,
            block: Box::new(block),
        });
        Ok(())
    }

    fn location(&mut self, directive: &Directive, frame: &mut Frame<'_>) -> Result<(), String> {
        let (matching, path) = location_pattern(&directive.words())?;
        if matches!(frame.location, Some((Match::Exact, _))) {
            return Err("an exact location cannot contain another location; move it out".into());
        }
        let path = if matches!(matching, Match::Regex | Match::Iregex) {
            regex::parse(path, &self.variables)?.pattern
        } else {
            check_literal_path(matching, path, frame)?;
            path.to_owned()
        };
        let inner = Frame {
            location: Some((matching, &path)),
            ..Frame::new(BlockKind::Location)
        };
        let block = self.block(directive.children(), inner);
        frame.block.locations.push(Location { matching, path, block });
        Ok(())
    }
}

/// Returns whether the directive requests what HAProxy does in this scope anyway.
fn is_redundant(directive: &Directive, scope: BlockKind) -> bool {
    match (scope, directive.name.as_str(), directive.words().as_slice()) {
        (BlockKind::IngressPath, "proxy_pass", _) => directives::is_backend_pass(directive),
        // The auth request never has a body.
        (BlockKind::Auth, "proxy_pass_request_body", ["off"]) | (BlockKind::Auth, "internal", []) => true,
        (BlockKind::Auth, "proxy_set_header", [name, ""]) if name.eq_ignore_ascii_case("content-length") => true,
        _ => headers::manages_connection(directive),
    }
}

fn location_pattern<'a>(words: &[&'a str]) -> Result<(Match, &'a str), &'static str> {
    const MODIFIERS: [(&str, Match); 4] = [
        ("=", Match::Exact),
        ("^~", Match::Priority),
        ("~*", Match::Iregex),
        ("~", Match::Regex),
    ];
    let pattern = match *words {
        [name] if name.starts_with('@') => return Err("named locations are not supported; remove the location"),
        [word] => (MODIFIERS.iter())
            .find_map(|&(modifier, matching)| Some((matching, word.strip_prefix(modifier)?)))
            .or(Some((Match::Prefix, word))),
        [word, path] => MODIFIERS
            .iter()
            .find(|(modifier, _)| *modifier == word)
            .map(|&(_, matching)| (matching, path)),
        _ => None,
    };
    pattern
        .filter(|(_, path)| !path.is_empty())
        .ok_or("expected a path, optionally after `=`, `^~`, `~` or `~*`")
}

fn check_literal_path(matching: Match, path: &str, frame: &Frame<'_>) -> Result<(), String> {
    if path.contains(char::is_control) {
        return Err("the path contains a control character; remove it".into());
    }
    if let Some((_, outer)) = frame.location.filter(|(_, outer)| !path.starts_with(outer)) {
        return Err(format!(
            "`{}` is outside the location `{}`; move it out",
            printable(path),
            printable(outer)
        ));
    }
    let kind = |matching| {
        if matching == Match::Priority {
            Match::Prefix
        } else {
            matching
        }
    };
    if frame
        .block
        .locations
        .iter()
        .any(|other| other.path == path && kind(other.matching) == kind(matching))
    {
        return Err(format!(
            "the location `{}` is defined twice; merge the two",
            printable(path)
        ));
    }
    Ok(())
}
