//! What the view cannot know.

use std::fmt;

/// A part of an element whose value the view cannot know. It displays as the cause.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Unknown {
    /// The part that is affected.
    pub part: UnknownPart,
    /// The reason.
    pub cause: UnknownCause,
    /// The line that causes it.
    pub line: u32,
}

/// The part of an element that is unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum UnknownPart {
    /// The address of a server or bind.
    Address,
    /// The value of this option, or the arguments of a line with this first word.
    Setting(String),
    /// Any option or line may be present or absent.
    Everything,
}

/// The reason that a value is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum UnknownCause {
    /// It comes from the environment.
    Variable,
    /// It may be set in a crt-list that is not among the rendered files.
    MissingCrtList,
    /// A conditional block decides which section a line belongs to.
    ConditionalSection,
}

impl Unknown {
    /// Returns whether it affects an option, or the lines with this first word.
    pub fn affects(&self, setting: &str) -> bool {
        match &self.part {
            UnknownPart::Address => false,
            UnknownPart::Setting(name) => name == setting,
            UnknownPart::Everything => true,
        }
    }

    pub(super) fn variable(part: UnknownPart, line: u32) -> Self {
        Self {
            part,
            cause: UnknownCause::Variable,
            line,
        }
    }
}

impl fmt::Display for Unknown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = self.line;
        match self.cause {
            UnknownCause::Variable => write!(f, "line {line} has a variable"),
            UnknownCause::MissingCrtList => write!(f, "the crt-list in line {line} is not a rendered file"),
            UnknownCause::ConditionalSection => write!(f, "a condition decides which section has line {line}"),
        }
    }
}
