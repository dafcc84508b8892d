//! The candidates of a line in the route tables: their tests, their weighted targets, and their fragments.
//!
//! Parsing and tests count towards the namespace's share of the thread, like patterns. A page is charged to the
//! namespace with most of its text. A lookup that needs more than 3 MiB of lines and fragments fails, and the request
//! gets 500.

use std::rc::Rc;

use bstr::ByteSlice as _;
use route_model::{
    CandidateText, FragmentReference, Fragments, Operator, Restrictions, Subject, TestText, WeightedText, text,
};
use sha2::{Digest as _, Sha256};

use super::{Router, TargetText, route_tenant};
use crate::{CACHE_BYTES, Cache, EngineError, HashMap, Interrupt, MapName, Search, paths};

/// The limit for the texts that one lookup uses. They must fit into the caches, or each request would parse them.
const MAX_READ_BYTES: usize = 3 << 20;

pub(crate) struct RouteCaches {
    pages: Cache<CandidatePage>,
    /// The texts of fragments, by their keys. A key is a digest, so no text becomes outdated.
    texts: Cache<String>,
    pub(super) restrictions: Cache<Restrictions>,
}

/// The candidates of a line, or of one page of a long line.
pub(super) struct CandidatePage {
    pub(super) candidates: Vec<Candidate>,
    /// The namespace with most of the text.
    pub(super) tenant: String,
    bytes: usize,
}

pub(super) enum Candidate {
    Target(Rc<str>),
    /// The key of a page.
    Page(String),
    Conditional(ConditionalCandidate),
}

pub(super) struct ConditionalCandidate {
    /// The length of the path in the line's key.
    pub(super) key_length: usize,
    tests: Vec<MatchTest>,
    /// `WEIGHT*TARGET!…`, the keys of its fragments, or nothing for a pointer to a path pattern.
    targets: String,
    tenant: String,
}

struct MatchTest {
    subject: Subject,
    name: Vec<u8>,
    /// A text that is equal for tests that compare the same value.
    source: Rc<str>,
    expected: ExpectedValue,
}

enum ExpectedValue {
    Value(Vec<u8>),
    /// The first half of the SHA-256 of a long value.
    Digest(Vec<u8>),
    Pattern(String),
    /// The keys of a long pattern, which is read only if the request has the subject.
    StoredPattern(String),
}

/// The state of the lookup for one path.
pub(super) struct TableLookup<'a> {
    pub(super) path: &'a [u8],
    /// The target of the path that the client has sent, if `path` is another interpretation of that path.
    pub(super) routed: Option<&'a str>,
    read_bytes: usize,
    values: HashMap<Rc<str>, Option<Vec<u8>>>,
}

impl RouteCaches {
    pub(crate) fn new() -> Self {
        Self {
            pages: Cache::new(CACHE_BYTES),
            texts: Cache::new(CACHE_BYTES),
            restrictions: Cache::new(CACHE_BYTES),
        }
    }

    pub(crate) fn age(&self) {
        self.pages.age();
        self.texts.age();
        self.restrictions.age();
    }
}

impl<'a> TableLookup<'a> {
    pub(super) fn new(path: &'a [u8], routed: Option<&'a str>) -> Self {
        Self {
            path,
            routed,
            read_bytes: 0,
            values: HashMap::default(),
        }
    }

    fn count(&mut self, bytes: usize) -> Result<(), EngineError> {
        self.read_bytes += bytes;
        if self.read_bytes > MAX_READ_BYTES {
            Err(EngineError::RoutesTooLarge)
        } else {
            Ok(())
        }
    }
}

impl ConditionalCandidate {
    pub(super) fn is_pointer(&self) -> bool {
        self.targets.is_empty()
    }

    pub(super) fn tests_path(&self) -> bool {
        self.tests.iter().any(|test| test.subject == Subject::Path)
    }
}

fn whole_match(encoded: &str) -> Option<String> {
    Some(format!(r"^(?:{})\z", text::decode(encoded)?))
}

// === impl Router ===

impl Router<'_> {
    /// Parses a line, or the page with this key.
    pub(super) fn read_page(
        &mut self,
        lookup: &mut TableLookup<'_>,
        line: &str,
    ) -> Result<Rc<CandidatePage>, Interrupt> {
        let page = self.engine.routes.pages.get_sized(line, || {
            let mut own = TableLookup::new(&[], None);
            let text = if line.starts_with('@') {
                self.expand(&mut own, line)?
            } else {
                line.to_owned()
            };
            let mut candidates = Vec::new();
            let mut shares = HashMap::<String, usize>::default();
            for part in CandidateText::split(&text) {
                let candidate = self.parse_candidate(&mut own, part)?;
                if let Candidate::Conditional(conditional) = &candidate {
                    *shares.entry(conditional.tenant.clone()).or_default() += part.len();
                }
                candidates.push(candidate);
            }
            let tenant = shares
                .into_iter()
                .max_by_key(|(_, share)| *share)
                .map_or_default(|(name, _)| name);
            let bytes = line.len() + own.read_bytes;
            Ok::<_, Interrupt>((
                CandidatePage {
                    candidates,
                    tenant,
                    bytes,
                },
                bytes * 2,
            ))
        })?;
        lookup.count(page.bytes)?;
        Ok(page)
    }

    fn parse_candidate(&mut self, lookup: &mut TableLookup<'_>, text: &str) -> Result<Candidate, Interrupt> {
        let conditional = match CandidateText::parse(text).ok_or(EngineError::InvalidTarget)? {
            CandidateText::Target(target) => return Ok(Candidate::Target(target.into())),
            CandidateText::Page(key) => return Ok(Candidate::Page(key.to_owned())),
            CandidateText::Conditional(conditional) => conditional,
        };

        let tests = conditional
            .tests()
            .map(|test| self.parse_test(lookup, test))
            .collect::<Result<_, _>>()?;
        Ok(Candidate::Conditional(ConditionalCandidate {
            key_length: conditional.key_length,
            tests,
            targets: conditional.targets.to_owned(),
            tenant: route_tenant(conditional.route.unwrap_or_default()).to_owned(),
        }))
    }

    fn parse_test(&mut self, lookup: &mut TableLookup<'_>, text: &str) -> Result<MatchTest, Interrupt> {
        let TestText {
            subject,
            name,
            operator,
            value,
            digest,
        } = TestText::parse(text).ok_or(EngineError::InvalidTarget)?;

        let expected = match (operator, digest) {
            (Operator::Equals, None) => ExpectedValue::Value(paths::decode(value.as_bytes())),
            (Operator::Equals, Some(digest)) => ExpectedValue::Digest(digest.as_bytes().to_ascii_lowercase()),
            (Operator::Matches, _) if Fragments::are_in(value) => ExpectedValue::StoredPattern(value.to_owned()),
            (Operator::Matches, _) => ExpectedValue::Pattern(whole_match(value).ok_or(EngineError::InvalidPattern)?),
        };

        let source = format!("{}:{name}:{}", subject.name(), u8::from(digest.is_some())).into();
        Ok(MatchTest {
            subject,
            name: paths::decode(self.expand(lookup, name)?.as_bytes()),
            source,
            expected,
        })
    }

    /// Replaces each key of a fragment with its text.
    fn expand(&mut self, lookup: &mut TableLookup<'_>, text: &str) -> Result<String, Interrupt> {
        let (start, references) = Fragments::split(text);

        let mut expanded = start.to_owned();
        for reference in references {
            let FragmentReference { digest, following } = reference.map_err(|_| EngineError::InvalidTarget)?;
            let fragment = self.engine.routes.texts.get_sized(digest, || {
                let text = self
                    .lookup(MapName::Routes, &[b"@", digest.as_bytes()])?
                    .ok_or(EngineError::MissingFragment)?;
                Ok::<_, Interrupt>(((*text).to_owned(), text.len()))
            })?;
            lookup.count(fragment.len())?;
            expanded.extend([fragment.as_str(), following]);
        }
        Ok(expanded)
    }

    pub(super) fn passes(
        &mut self,
        lookup: &mut TableLookup<'_>,
        candidate: &ConditionalCandidate,
    ) -> Result<bool, Interrupt> {
        for test in &candidate.tests {
            if !lookup.values.contains_key(&test.source) {
                let value = self.tested_value(test, lookup.path);
                lookup.values.insert(Rc::clone(&test.source), value);
            }
            let stored = match (&lookup.values[&test.source], &test.expected) {
                (None, _) => return Ok(false),
                (_, ExpectedValue::StoredPattern(keys)) => whole_match(&self.expand(lookup, keys)?),
                _ => None,
            };
            let subject = lookup.values[&test.source].as_deref().unwrap_or_default();
            let pattern = match &test.expected {
                ExpectedValue::Value(value) | ExpectedValue::Digest(value) if value == subject => continue,
                ExpectedValue::Value(_) | ExpectedValue::Digest(_) => return Ok(false),
                ExpectedValue::Pattern(pattern) => pattern,
                ExpectedValue::StoredPattern(_) => stored.as_ref().ok_or(EngineError::InvalidPattern)?,
            };
            if self
                .environment
                .search(&candidate.tenant, Search { pattern, subject })?
                .is_none()
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn tested_value(&mut self, test: &MatchTest, path: &[u8]) -> Option<Vec<u8>> {
        let value = match test.subject {
            Subject::Method => self.method.to_ascii_uppercase(),
            Subject::Path => path.to_vec(),
            Subject::Header => self.headers.values(&test.name).next()?.to_vec(),
            Subject::Query => {
                // The first value of a name wins.
                let pairs = self
                    .query
                    .rsplit_str("&")
                    .map(|pair| pair.split_once_str("=").unwrap_or((pair, &[])));
                let decoded = || pairs.map(|(name, value)| (paths::decode(name), value)).collect();
                paths::decode(
                    &self
                        .parameters
                        .get_or_insert_with(decoded)
                        .get(&test.name)?
                        .replace("+", " "),
                )
            }
        };
        let is_digest = matches!(test.expected, ExpectedValue::Digest(_));
        Some(if is_digest {
            text::hex(&Sha256::digest(value)[..16]).into_bytes()
        } else {
            value
        })
    }

    /// Selects a target at random, by weight. For another interpretation of a path the choice is deterministic, because
    /// access control must not depend on chance.
    pub(super) fn select_target(
        &mut self,
        lookup: &mut TableLookup<'_>,
        candidate: &ConditionalCandidate,
    ) -> Result<Rc<str>, Interrupt> {
        let stored = candidate
            .targets
            .starts_with('@')
            .then(|| self.expand(lookup, &candidate.targets))
            .transpose()?;
        let targets = WeightedText::parse_all(stored.as_ref().unwrap_or(&candidate.targets));
        let targets: Vec<_> = targets.collect::<Option<_>>().ok_or(EngineError::InvalidTarget)?;
        let Some(routed) = lookup.routed else {
            let mut rest = self
                .environment
                .draw(targets.iter().map(|weighted| u64::from(weighted.weight)).sum());
            let drawn = targets.iter().find(|weighted| {
                rest.checked_sub(weighted.weight.into())
                    .map(|remainder| rest = remainder)
                    .is_none()
            });
            if targets.len() > 1 {
                self.environment
                    .note(format_args!("one of {} backends is drawn by weight", targets.len()));
            }
            return Ok(self.expand(lookup, drawn.unwrap_or(&targets[0]).target)?.into());
        };
        let targets = targets.iter().map(|weighted| weighted.target);
        let same = targets
            .clone()
            .filter(|target| TargetText::split(target).backend == TargetText::split(routed).backend);
        for target in same.clone() {
            if self.expand(lookup, target)? == routed {
                return Ok(routed.into());
            }
        }
        let guarded = same
            .chain(targets.clone())
            .find(|target| TargetText::split(target).is_guarded());
        Ok(self
            .expand(lookup, guarded.or(targets.clone().next()).unwrap_or_default())?
            .into())
    }
}
