//! Expression parsing.

use crate::{
    parser::{AssignmentTarget, Parser, Path, StaticType},
    scope::{BlockKind, Local},
    token::{SourceLocation, SyntaxError, Token, Word},
};

/// Unary operators bind tighter than every binary operator except `^`.
const UNARY_PRIORITY: u8 = 12;

/// The number of table items that are recorded.
const MAX_ITEMS: usize = 16;

/// The number of call arguments that are recorded.
const MAX_ARGUMENTS: usize = 8;

impl<'a> Parser<'a> {
    /// Parses one or more comma-separated expressions.
    pub(crate) fn expressions(&mut self) -> Result<Vec<(StaticType<'a>, SourceLocation)>, SyntaxError> {
        let mut shapes = Vec::new();
        loop {
            let location = self.location;
            let shape = self.expression()?;
            if shapes.len() < MAX_ARGUMENTS {
                shapes.push((shape, location));
            }
            if !self.take_symbol(",")? {
                return Ok(shapes);
            }
        }
    }

    pub(crate) fn expression(&mut self) -> Result<StaticType<'a>, SyntaxError> {
        self.operation(0)
    }

    /// Parses an expression whose operators bind tighter than `limit`.
    fn operation(&mut self, limit: u8) -> Result<StaticType<'a>, SyntaxError> {
        self.nested(|parser| {
            let unary = matches!(parser.token, Token::Word(Word::Not) | Token::Symbol("-" | "#" | "~"));
            let mut shape = if unary {
                parser.advance()?;
                match parser.operation(UNARY_PRIORITY)? {
                    StaticType::Number => StaticType::Number,
                    _ => StaticType::Other,
                }
            } else {
                parser.simple()?
            };
            while let Some((_, right)) = priorities(parser.token).filter(|(left, _)| *left > limit) {
                parser.advance()?;
                parser.operation(right)?;
                shape = StaticType::Other;
            }
            Ok(shape)
        })
    }

    fn simple(&mut self) -> Result<StaticType<'a>, SyntaxError> {
        let opened = self.location;
        let shape = match self.token {
            Token::Number => StaticType::Number,
            Token::Text(text) => StaticType::Text(text),
            Token::Word(Word::Nil) => StaticType::Nil,
            Token::Word(Word::True | Word::False) => StaticType::Boolean,
            Token::Symbol("...") => {
                if !self.scopes.is_variadic() {
                    let message = "cannot use `...` outside a vararg function".to_owned();
                    return Err(SyntaxError {
                        location: self.location,
                        message,
                    });
                }
                StaticType::Many
            }
            Token::Symbol("{") => return self.table(),
            Token::Word(Word::Function) => {
                self.advance()?;
                self.function_body(opened, None)?;
                return Ok(StaticType::Function);
            }
            _ => {
                let (shape, target) = self.suffixed()?;
                if matches!(
                    self.token,
                    Token::Word(Word::And | Word::Or | Word::Then) | Token::Symbol("==" | "~=")
                ) {
                    self.analysis.tested.extend(match target {
                        AssignmentTarget::Global(base, _) => Some(Path { base, member: None }),
                        AssignmentTarget::Member(Some((path, _))) => Some(path),
                        _ => None,
                    });
                }
                match target {
                    AssignmentTarget::Global(name, location) => {
                        // Code that holds a reference to `_G` can define any global.
                        self.analysis.has_dynamic_globals |= name == b"_G";
                        self.read_global(name, location);
                    }
                    AssignmentTarget::Member(Some((path, location))) => self.record_member(path, location),
                    _ => {}
                }
                return Ok(shape);
            }
        };
        self.advance()?;
        Ok(shape)
    }

    /// Parses a name or parenthesized expression, followed by any field accesses and calls.
    pub(crate) fn suffixed(&mut self) -> Result<(StaticType<'a>, AssignmentTarget<'a>), SyntaxError> {
        let start = self.location;
        let mut shape = StaticType::Other;
        let mut path = None;
        let mut target = match self.token {
            Token::Name(name) => {
                self.advance()?;
                match self.scopes.local(name) {
                    Some(local) => AssignmentTarget::Local(name, local, start),
                    None => {
                        path = Some(Path {
                            base: name,
                            member: None,
                        });
                        AssignmentTarget::Global(name, start)
                    }
                }
            }
            Token::Symbol("(") => {
                self.advance()?;
                let inner = self.expression()?;
                self.expect_closing_symbol(")", start)?;
                // Parentheses truncate multiple values to one.
                shape = if inner == StaticType::Many {
                    StaticType::Other
                } else {
                    inner
                };
                AssignmentTarget::Value
            }
            _ => return Err(self.expected("an expression")),
        };
        loop {
            let location = self.location;
            match self.token {
                Token::Symbol("." | ":" | "[" | "(" | "{") | Token::Text(_) => {}
                _ => break,
            }
            if let AssignmentTarget::Global(name, location) = target {
                self.analysis.has_dynamic_globals |= name == b"_G" && self.token == Token::Symbol("[");
                self.read_global(name, location);
            }
            if let AssignmentTarget::Member(Some((member, location))) = target {
                self.record_member(member, location);
            }
            match self.token {
                Token::Symbol(".") => {
                    self.advance()?;
                    let (name, _) = self.expect_name()?;
                    path = path.take().filter(|path| path.member.is_none());
                    path = path.map(|path| Path {
                        member: Some(name),
                        ..path
                    });
                    target = AssignmentTarget::Member(path.map(|path| (path, start)));
                }
                Token::Symbol("[") => {
                    self.advance()?;
                    self.expression()?;
                    self.expect_closing_symbol("]", location)?;
                    path = None;
                    target = AssignmentTarget::Member(None);
                }
                Token::Symbol(":") => {
                    self.advance()?;
                    self.expect_name()?;
                    self.arguments()?;
                    path = None;
                    target = AssignmentTarget::Call;
                }
                _ => {
                    let arguments = self.arguments()?;
                    if let Some(path) = path.take() {
                        self.record_call(path, start, arguments);
                    }
                    target = AssignmentTarget::Call;
                }
            }
            shape = if matches!(target, AssignmentTarget::Call) {
                StaticType::Many
            } else {
                StaticType::Other
            };
        }
        Ok((shape, target))
    }

    fn arguments(&mut self) -> Result<Vec<(StaticType<'a>, SourceLocation)>, SyntaxError> {
        let location = self.location;
        match self.token {
            Token::Text(text) => {
                self.advance()?;
                Ok(vec![(StaticType::Text(text), location)])
            }
            Token::Symbol("{") => Ok(vec![(self.table()?, location)]),
            Token::Symbol("(") => {
                self.advance()?;
                if self.take_symbol(")")? {
                    return Ok(Vec::new());
                }
                let arguments = self.expressions()?;
                self.expect_closing_symbol(")", location)?;
                Ok(arguments)
            }
            _ => Err(self.expected("function arguments")),
        }
    }

    fn table(&mut self) -> Result<StaticType<'a>, SyntaxError> {
        let opened = self.location;
        self.advance()?;
        let mut items = Vec::new();
        while !matches!(self.token, Token::Symbol("}")) {
            if matches!(self.token, Token::Name(_)) && self.peek()? == Token::Symbol("=") {
                self.advance()?;
                self.advance()?;
                self.expression()?;
            } else if matches!(self.token, Token::Symbol("[")) {
                let bracket = self.location;
                self.advance()?;
                self.expression()?;
                self.expect_closing_symbol("]", bracket)?;
                self.expect_symbol("=")?;
                self.expression()?;
            } else {
                let item = self.expression()?;
                if items.len() < MAX_ITEMS {
                    items.push(item);
                }
            }
            if !self.take_symbol(",")? && !self.take_symbol(";")? {
                break;
            }
        }
        self.expect_closing_symbol("}", opened)?;
        Ok(StaticType::Table(items))
    }

    /// Parses a function's parameters and body. `receiver` is a method's implicit first parameter.
    pub(crate) fn function_body(
        &mut self,
        opened: SourceLocation,
        receiver: Option<&'a [u8]>,
    ) -> Result<(), SyntaxError> {
        self.expect_symbol("(")?;
        let mut parameters = Vec::new();
        let mut variadic = false;
        if !matches!(self.token, Token::Symbol(")")) {
            loop {
                if self.take_symbol("...")? {
                    variadic = true;
                    break;
                }
                parameters.push(self.expect_name()?);
                if !self.take_symbol(",")? {
                    break;
                }
            }
        }
        self.expect_symbol(")")?;
        self.scopes.open(BlockKind::Function { variadic });
        for (name, location) in receiver.map(|name| (name, opened)).into_iter().chain(parameters) {
            self.scopes.declare(name, Local::Variable, location)?;
        }
        self.block()?;
        self.scopes.close()?;
        if self.token == Token::Word(Word::End) {
            return self.advance();
        }
        Err(self.expected(&format!("`end` to close the `function` on line {}", opened.line)))
    }
}

/// Returns the left and right binding power of a binary operator.
fn priorities(token: Token<'_>) -> Option<(u8, u8)> {
    Some(match token {
        Token::Word(Word::Or) => (1, 1),
        Token::Word(Word::And) => (2, 2),
        Token::Symbol("<" | ">" | "<=" | ">=" | "~=" | "==") => (3, 3),
        Token::Symbol("|") => (4, 4),
        Token::Symbol("~") => (5, 5),
        Token::Symbol("&") => (6, 6),
        Token::Symbol("<<" | ">>") => (7, 7),
        Token::Symbol("..") => (9, 8),
        Token::Symbol("+" | "-") => (10, 10),
        Token::Symbol("*" | "/" | "//" | "%") => (11, 11),
        Token::Symbol("^") => (14, 13),
        _ => return None,
    })
}
