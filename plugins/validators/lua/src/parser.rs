//! A single-pass statement parser. It builds no syntax tree and records only what the rules need, so memory use
//! stays a small multiple of the file size. Nesting depth is limited, as in Lua itself.
//!
//! `full_moon` is not used, because it needs 258 MB for 1 MB of source, and the checks of scopes and limits would
//! remain.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    Version,
    lexer::Lexer,
    scope::{BlockKind, Local, Scopes},
    token::{SourceLocation, SyntaxError, Token, Word},
};

/// Lua's limit is about 200, and varies slightly with the kind of nesting.
const MAX_DEPTH: usize = 190;

/// The maximum number of recorded calls and member accesses. Real programs stay below it.
const MAX_RECORDED: usize = 20_000;

/// The names that a program defines, reads and calls.
#[derive(Default)]
pub(crate) struct Analysis<'a> {
    /// Assigned globals. If a global is assigned only inside functions, the value is the first such assignment.
    pub(crate) defined: BTreeMap<&'a [u8], Option<SourceLocation>>,
    /// Globals that are read, with the position of the first read.
    pub(crate) read: BTreeMap<&'a [u8], SourceLocation>,
    /// Reads of members of global tables, such as `core.log`, with their positions.
    pub(crate) members: Vec<(Path<'a>, SourceLocation)>,
    /// Members of global tables that the program assigns.
    pub(crate) assigned_members: Vec<Path<'a>>,
    /// Globals and members whose existence the program tests, as in `unpack or table.unpack`.
    pub(crate) tested: BTreeSet<Path<'a>>,
    /// Calls of globals and of members of global tables.
    pub(crate) calls: Vec<Call<'a>>,
    /// Whether the program may define globals dynamically, where static analysis cannot see them.
    pub(crate) has_dynamic_globals: bool,
}

/// A global, or a member of a global table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Path<'a> {
    pub(crate) base: &'a [u8],
    pub(crate) member: Option<&'a [u8]>,
}

/// A call that the rules inspect.
pub(crate) struct Call<'a> {
    pub(crate) path: Path<'a>,
    pub(crate) location: SourceLocation,
    pub(crate) arguments: Vec<(StaticType<'a>, SourceLocation)>,
    pub(crate) in_function: bool,
}

/// The statically known type of an expression.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StaticType<'a> {
    Nil,
    Boolean,
    Number,
    Text(&'a [u8]),
    /// A table constructor, with its first positional items.
    Table(Vec<StaticType<'a>>),
    Function,
    /// Any number of values, from a call or `...`.
    Many,
    Other,
}

/// Parses a whole file.
pub(crate) fn parse(source: &[u8], version: Version) -> Result<Analysis<'_>, SyntaxError> {
    let mut lexer = Lexer::new(source)?;
    let (token, location) = lexer.next()?;
    let mut parser = Parser {
        lexer,
        token,
        location,
        ahead: None,
        depth: 0,
        version,
        scopes: Scopes::default(),
        analysis: Analysis::default(),
    };
    parser.scopes.open(BlockKind::Function { variadic: true });
    parser.block()?;
    parser.expect_end()?;
    parser.scopes.close()?;
    Ok(parser.analysis)
}

pub(crate) struct Parser<'a> {
    lexer: Lexer<'a>,
    pub(crate) token: Token<'a>,
    pub(crate) location: SourceLocation,
    ahead: Option<(Token<'a>, SourceLocation)>,
    depth: usize,
    version: Version,
    pub(crate) scopes: Scopes<'a>,
    pub(crate) analysis: Analysis<'a>,
}

/// An assignment target or a call statement.
pub(crate) enum AssignmentTarget<'a> {
    Global(&'a [u8], SourceLocation),
    Local(&'a [u8], Local, SourceLocation),
    Member(Option<(Path<'a>, SourceLocation)>),
    Call,
    /// A parenthesized expression or another value that cannot be assigned to.
    Value,
}

// === impl Parser ===

/// Token handling and errors.
impl<'a> Parser<'a> {
    pub(crate) fn advance(&mut self) -> Result<(), SyntaxError> {
        (self.token, self.location) = match self.ahead.take() {
            Some(ahead) => ahead,
            None => self.lexer.next()?,
        };
        Ok(())
    }

    /// Returns the token after the current one.
    pub(crate) fn peek(&mut self) -> Result<Token<'a>, SyntaxError> {
        if self.ahead.is_none() {
            self.ahead = Some(self.lexer.next()?);
        }
        Ok(self.ahead.expect("the lookahead token was just read").0)
    }

    pub(crate) fn take_symbol(&mut self, sign: &str) -> Result<bool, SyntaxError> {
        let found = matches!(self.token, Token::Symbol(found) if found == sign);
        if found {
            self.advance()?;
        }
        Ok(found)
    }

    fn take_keyword(&mut self, word: Word) -> Result<bool, SyntaxError> {
        let found = self.token == Token::Word(word);
        if found {
            self.advance()?;
        }
        Ok(found)
    }

    pub(crate) fn expect_symbol(&mut self, sign: &str) -> Result<(), SyntaxError> {
        if self.take_symbol(sign)? {
            Ok(())
        } else {
            Err(self.expected(&format!("`{sign}`")))
        }
    }

    fn expect_keyword(&mut self, word: Word) -> Result<(), SyntaxError> {
        if self.take_keyword(word)? {
            Ok(())
        } else {
            Err(self.expected(&format!("`{}`", word.text())))
        }
    }

    /// Consumes the keyword that closes the construct that began at `opened`.
    fn expect_closing(&mut self, word: Word, description: &str, opened: SourceLocation) -> Result<(), SyntaxError> {
        if self.take_keyword(word)? {
            return Ok(());
        }
        let closing = word.text();
        Err(self.expected(&format!(
            "`{closing}` to close the {description} on line {}",
            opened.line
        )))
    }

    pub(crate) fn expect_closing_symbol(&mut self, sign: &str, opened: SourceLocation) -> Result<(), SyntaxError> {
        if self.take_symbol(sign)? {
            return Ok(());
        }
        Err(self.expected(&format!("`{sign}` to close the bracket on line {}", opened.line)))
    }

    pub(crate) fn expect_name(&mut self) -> Result<(&'a [u8], SourceLocation), SyntaxError> {
        let (Token::Name(name), location) = (self.token, self.location) else {
            return Err(self.expected("a name"));
        };
        self.advance()?;
        Ok((name, location))
    }

    fn expect_end(&self) -> Result<(), SyntaxError> {
        if self.token == Token::End {
            Ok(())
        } else {
            Err(self.expected("a statement"))
        }
    }

    pub(crate) fn expected(&self, description: &str) -> SyntaxError {
        SyntaxError {
            location: self.location,
            message: format!("expected {description}, found {}", self.token.describe()),
        }
    }

    /// Runs `inner` one level deeper.
    pub(crate) fn nested<T>(
        &mut self,
        inner: impl FnOnce(&mut Self) -> Result<T, SyntaxError>,
    ) -> Result<T, SyntaxError> {
        if self.depth >= MAX_DEPTH {
            let message =
                format!("the program is nested more than {MAX_DEPTH} levels deep, which Lua cannot load; split it up");
            return Err(SyntaxError {
                location: self.location,
                message,
            });
        }
        self.depth += 1;
        let result = inner(self);
        self.depth -= 1;
        result
    }
}

/// Statements.
impl<'a> Parser<'a> {
    /// Parses statements up to a token that ends the block.
    pub(crate) fn block(&mut self) -> Result<(), SyntaxError> {
        loop {
            match self.token {
                Token::End | Token::Word(Word::End | Word::Else | Word::Elseif | Word::Until) => return Ok(()),
                Token::Word(Word::Return) => return self.nested(Self::return_statement),
                _ => self.nested(Self::statement)?,
            }
        }
    }

    fn scoped_block(&mut self, body: BlockKind) -> Result<(), SyntaxError> {
        self.scopes.open(body);
        self.block()?;
        self.scopes.close()
    }

    fn return_statement(&mut self) -> Result<(), SyntaxError> {
        self.advance()?;
        let ends = |token: &Token<'_>| {
            matches!(token, Token::End | Token::Symbol(";"))
                || matches!(token, Token::Word(Word::End | Word::Else | Word::Elseif | Word::Until))
        };
        if !ends(&self.token) {
            self.expressions()?;
        }
        self.take_symbol(";")?;
        match self.token {
            Token::End | Token::Word(Word::End | Word::Else | Word::Elseif | Word::Until) => Ok(()),
            _ => Err(self.expected("the end of the block after `return`")),
        }
    }

    fn statement(&mut self) -> Result<(), SyntaxError> {
        let opened = self.location;
        match self.token {
            Token::Symbol(";") => self.advance(),
            Token::Symbol("::") => {
                self.advance()?;
                let (name, location) = self.expect_name()?;
                self.scopes.label(name, location)?;
                self.expect_symbol("::")
            }
            Token::Word(Word::If) => self.if_statement(opened),
            Token::Word(Word::While) => {
                self.advance()?;
                self.expression()?;
                self.expect_keyword(Word::Do)?;
                self.scoped_block(BlockKind::Loop)?;
                self.expect_closing(Word::End, "`while`", opened)
            }
            Token::Word(Word::Do) => {
                self.advance()?;
                self.scoped_block(BlockKind::Plain)?;
                self.expect_closing(Word::End, "`do`", opened)
            }
            Token::Word(Word::For) => self.for_statement(opened),
            Token::Word(Word::Repeat) => {
                self.advance()?;
                // The block's locals are in scope in the condition.
                self.scopes.open(BlockKind::Loop);
                self.block()?;
                self.expect_closing(Word::Until, "`repeat`", opened)?;
                self.expression()?;
                self.scopes.close()
            }
            Token::Word(Word::Function) => self.function_statement(opened),
            Token::Word(Word::Local) => {
                self.advance()?;
                if self.take_keyword(Word::Function)? {
                    let (name, location) = self.expect_name()?;
                    self.scopes.declare(name, Local::Variable, location)?;
                    return self.function_body(opened, None);
                }
                self.local_statement()
            }
            Token::Word(Word::Break) => {
                if !self.scopes.in_loop() {
                    let message = "`break` outside a loop".to_owned();
                    return Err(SyntaxError {
                        location: self.location,
                        message,
                    });
                }
                self.advance()
            }
            Token::Word(Word::Goto) => {
                self.advance()?;
                let (name, location) = self.expect_name()?;
                self.scopes.jump(name, location);
                Ok(())
            }
            _ => self.expression_statement(),
        }
    }

    fn if_statement(&mut self, opened: SourceLocation) -> Result<(), SyntaxError> {
        loop {
            self.advance()?;
            self.expression()?;
            self.expect_keyword(Word::Then)?;
            self.scoped_block(BlockKind::Plain)?;
            if self.token != Token::Word(Word::Elseif) {
                break;
            }
        }
        if self.take_keyword(Word::Else)? {
            self.scoped_block(BlockKind::Plain)?;
        }
        self.expect_closing(Word::End, "`if`", opened)
    }

    fn for_statement(&mut self, opened: SourceLocation) -> Result<(), SyntaxError> {
        self.advance()?;
        let mut names = vec![self.expect_name()?];
        if self.take_symbol("=")? {
            self.expression()?;
            self.expect_symbol(",")?;
            self.expression()?;
            if self.take_symbol(",")? {
                self.expression()?;
            }
        } else {
            while self.take_symbol(",")? {
                names.push(self.expect_name()?);
            }
            self.expect_keyword(Word::In)?;
            self.expressions()?;
        }
        self.expect_keyword(Word::Do)?;
        self.scopes.open(BlockKind::Loop);
        for (name, location) in names {
            self.scopes.declare(name, Local::Variable, location)?;
        }
        self.block()?;
        self.scopes.close()?;
        self.expect_closing(Word::End, "`for`", opened)
    }

    fn function_statement(&mut self, opened: SourceLocation) -> Result<(), SyntaxError> {
        self.advance()?;
        let (name, location) = self.expect_name()?;
        let mut path = Path {
            base: name,
            member: None,
        };
        let mut steps = 0;
        while self.take_symbol(".")? {
            path.member = Some(self.expect_name()?.0);
            steps += 1;
        }
        let method = self.take_symbol(":")?;
        if method {
            self.expect_name()?;
            steps += 1;
        }
        match (self.scopes.local(name), steps) {
            (Some(local), 0) => self.assign(AssignmentTarget::Local(name, local, location))?,
            (Some(_), _) => {}
            (None, 0) => self.assign(AssignmentTarget::Global(name, location))?,
            (None, steps) => {
                self.read_global(name, location);
                self.assign(AssignmentTarget::Member(
                    (steps == 1 && !method).then_some((path, location)),
                ))?;
            }
        }
        self.function_body(opened, method.then_some(b"self".as_slice()))
    }

    fn local_statement(&mut self) -> Result<(), SyntaxError> {
        let mut names = Vec::new();
        loop {
            let (name, location) = self.expect_name()?;
            let local = if self.token == Token::Symbol("<") {
                self.attribute()?
            } else {
                Local::Variable
            };
            names.push((name, local, location));
            if !self.take_symbol(",")? {
                break;
            }
        }
        if self.take_symbol("=")? {
            self.expressions()?;
        }
        for (name, local, location) in names {
            self.scopes.declare(name, local, location)?;
        }
        Ok(())
    }

    fn attribute(&mut self) -> Result<Local, SyntaxError> {
        let location = self.location;
        if self.version < Version::Lua54 {
            let message = "local variable attributes require Lua 5.4".to_owned();
            return Err(SyntaxError { location, message });
        }
        self.advance()?;
        let (name, location) = self.expect_name()?;
        if !matches!(name, b"const" | b"close") {
            let name = String::from_utf8_lossy(name);
            let message = format!("unknown attribute `{name}`; use `<const>` or `<close>`");
            return Err(SyntaxError { location, message });
        }
        self.expect_symbol(">")?;
        Ok(Local::Constant)
    }

    fn expression_statement(&mut self) -> Result<(), SyntaxError> {
        let location = self.location;
        let is_require = self.token == Token::Name(b"require");
        let (_, target) = self.suffixed()?;
        if !matches!(self.token, Token::Symbol("=" | ",")) {
            if matches!(target, AssignmentTarget::Call) {
                // A module whose result is not used defines globals.
                self.analysis.has_dynamic_globals |= is_require;
                return Ok(());
            }
            if let AssignmentTarget::Global(name, location) = target {
                self.read_global(name, location);
            }
            return Err(self.expected("`=` or function arguments"));
        }
        self.assignable(target, location)?;
        while self.take_symbol(",")? {
            let location = self.location;
            let (_, target) = self.suffixed()?;
            self.assignable(target, location)?;
        }
        self.expect_symbol("=")?;
        self.expressions()?;
        Ok(())
    }

    fn assignable(&mut self, target: AssignmentTarget<'a>, location: SourceLocation) -> Result<(), SyntaxError> {
        if matches!(target, AssignmentTarget::Call | AssignmentTarget::Value) {
            let message = "cannot assign to this expression; only variables and fields are assignable".to_owned();
            return Err(SyntaxError { location, message });
        }
        self.assign(target)
    }
}

/// Recording of names and calls.
impl<'a> Parser<'a> {
    fn assign(&mut self, target: AssignmentTarget<'a>) -> Result<(), SyntaxError> {
        match target {
            AssignmentTarget::Local(name, Local::Constant, location) => {
                let message = format!("cannot assign to the constant `{}`", String::from_utf8_lossy(name));
                return Err(SyntaxError { location, message });
            }
            AssignmentTarget::Global(name, location) => self.define(name, location),
            AssignmentTarget::Member(Some((path, location))) => {
                if let Path {
                    base: b"_G",
                    member: Some(name),
                } = path
                {
                    self.define(name, location);
                } else if self.analysis.assigned_members.len() < MAX_RECORDED {
                    self.analysis.assigned_members.push(path);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn define(&mut self, name: &'a [u8], location: SourceLocation) {
        let inside = self.scopes.in_function().then_some(location);
        let first = self.analysis.defined.entry(name).or_insert(inside);
        if inside.is_none() {
            *first = None;
        }
    }

    pub(crate) fn read_global(&mut self, name: &'a [u8], location: SourceLocation) {
        self.analysis.has_dynamic_globals |= matches!(name, b"_ENV" | b"dofile" | b"loadfile");
        self.analysis.read.entry(name).or_insert(location);
    }

    pub(crate) fn record_member(&mut self, path: Path<'a>, location: SourceLocation) {
        if self.analysis.members.len() < MAX_RECORDED {
            self.analysis.members.push((path, location));
        }
    }

    pub(crate) fn record_call(
        &mut self,
        path: Path<'a>,
        location: SourceLocation,
        arguments: Vec<(StaticType<'a>, SourceLocation)>,
    ) {
        if self.analysis.calls.len() < MAX_RECORDED && matches!(path.base, b"core" | b"os" | b"io") {
            let in_function = self.scopes.in_function();
            self.analysis.calls.push(Call {
                path,
                location,
                arguments,
                in_function,
            });
        }
    }
}
