//! Merges crt-list entries. Each host name belongs to its first claimant, and a long list of names is split over
//! several lines.

use std::{
    cmp::Ordering::{Greater, Less},
    collections::{BTreeMap, HashMap, HashSet},
    sync::Arc,
};

use bytes::Bytes;
use haptic_model::{
    Content, CrtListEntry, Entries, File, FileKind, FilePath, Finding, Origin, SharedList, SourceSpans, Splice,
};
use imbl::{OrdMap, OrdSet};

use super::{ClaimantRank, SharedFiles, TopLevel, text::SortedLines};
use crate::{
    assemble::conflict,
    certificates::KeyAlgorithm,
    records::{CrtListClaim, UnitOutput},
    sink,
};

/// The claims of all crt-lists, indexed so that the lines of one certificate can be written again on their own.
#[derive(Clone, Default)]
pub(super) struct CrtListClaims {
    /// By list, certificate, claimant and the claim's index among those of its claimant.
    claims: OrdMap<(FilePath, FilePath, ClaimantRank, usize), Arc<CrtListClaim>>,
    /// The certificate of each list and host name.
    host_owners: OrdMap<(FilePath, Arc<str>), FilePath>,
    /// The certificates for which a host name is also claimed with another certificate or other options.
    contested: OrdSet<FilePath>,
}

/// The parts of a crt-list line other than the claimed names.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct LineSettings<'a> {
    certificate: &'a FilePath,
    options: &'a Arc<str>,
    exclusions: &'a [Arc<str>],
}

struct HostGroup<'a> {
    names: Vec<Arc<str>>,
    /// Whether a claim had no names, in which case HAProxy reads them from the certificate.
    unnamed: bool,
    oldest: &'a ClaimantRank,
}

/// The owner of a host name.
struct HostOwner<'a> {
    settings: LineSettings<'a>,
    algorithm: Option<KeyAlgorithm>,
    claimant: &'a ClaimantRank,
    /// The owner's second certificate, for clients that support only the other key algorithm.
    companion: Option<LineSettings<'a>>,
}

type HostGroups<'a> = BTreeMap<LineSettings<'a>, HostGroup<'a>>;

/// The lines, host owners and conflicts that result from a sequence of claims.
#[derive(Default)]
struct ClaimResolution<'a> {
    lists: BTreeMap<&'a FilePath, HostGroups<'a>>,
    host_owners: HashMap<(&'a FilePath, &'a Arc<str>), HostOwner<'a>>,
    contested: OrdSet<FilePath>,
    findings: Vec<Finding>,
}

/// Consecutive lines of a crt-list.
#[derive(Default)]
struct CrtListLines {
    text: String,
    entries: Vec<(CrtListEntry, Arc<Origin>)>,
}

pub(super) fn merge(top_level: &TopLevel, units: &SharedList<Arc<UnitOutput>>, merged: &mut SharedFiles) {
    let claimants = units.iter().filter(|unit| !unit.claims.crt_list_entries.is_empty());
    let mut claimants: Vec<_> = claimants
        .map(|unit| (&**unit, ClaimantRank::from_unit(Some(unit))))
        .collect();
    // The first claim wins, so the configuration itself comes first and then the objects by age.
    claimants.sort_by(|a, b| a.0.precedence.cmp(&b.0.precedence));
    let outside = ClaimantRank::default();
    let claimants = claimants
        .iter()
        .map(|(unit, rank)| (&unit.claims.crt_list_entries, rank));
    let mut resolution = ClaimResolution::default();
    for (claims, rank) in std::iter::once((&top_level.crt_list_entries, &outside)).chain(claimants) {
        merged.crt_list_claims.insert(claims, rank);
        for claim in claims {
            resolution.add(claim, rank);
        }
    }
    let ClaimResolution {
        mut lists,
        host_owners,
        contested,
        findings,
    } = resolution;
    for list in top_level
        .crt_lists
        .iter()
        .chain(units.iter().flat_map(|unit| &unit.claims.crt_lists))
    {
        lists.entry(list).or_default();
    }
    let index = &mut merged.crt_list_claims;
    for ((list, name), host_owner) in host_owners {
        index.host_owners.insert(
            (list.clone(), Arc::clone(name)),
            host_owner.settings.certificate.clone(),
        );
    }
    index.contested = contested;
    merged.findings.extend(findings);
    for (list, groups) in lists {
        let lines = CrtListLines::new(list, groups);
        let (entries, origins) = lines.entries.into_iter().unzip();
        merged.add_crt_list(list, Bytes::from(lines.text).into(), entries, origins);
    }
}

// === impl SharedFiles ===

impl SharedFiles {
    /// Rewrites the lines of one certificate. Returns `None` if a full merge is needed, because another certificate
    /// claims one of its host names, or because the list may be created or removed.
    pub(super) fn patch_crt_list(&mut self, list: &FilePath, certificate: &FilePath) -> Option<()> {
        let Entries::CrtList(mut entries) = self.records.get(list)?.entries.clone() else {
            return None;
        };
        let position = |is_before: fn(&FilePath, &FilePath) -> bool| {
            let order = |entry: &CrtListEntry| {
                if is_before(&entry.certificate, certificate) {
                    Less
                } else {
                    Greater
                }
            };
            entries.binary_search_by(order).unwrap_or_else(|position| position)
        };
        let start = position(FilePath::lt);
        let end = position(FilePath::le);
        let before = (start..end).flat_map(|index| &entries[index].sni);
        let lines = self.crt_list_claims.resolve(list, certificate, &before.collect())?;

        let old = &self.files.get(list)?.content;
        let sorted = SortedLines::new(old);
        let path = certificate.as_str().as_bytes();
        let range = sorted.offset(|first| first < path)..sorted.offset(|first| first <= path);
        let text = old.spliced(&[Splice {
            range,
            text: lines.text.into(),
        }])?;
        let mut origins = self.sources.get(list)?.origins.clone();
        for _ in start..end {
            entries.remove(start);
            origins.remove(start);
        }
        for (position, (entry, origin)) in (start..).zip(lines.entries) {
            entries.insert(position, entry);
            origins.insert(position, origin);
        }
        if entries.is_empty() {
            return None;
        }
        self.add_crt_list(list, text, entries, origins);
        Some(())
    }

    fn add_crt_list(
        &mut self,
        list: &FilePath,
        text: Content,
        entries: SharedList<CrtListEntry>,
        origins: SharedList<Arc<Origin>>,
    ) {
        let first_lines = (1..).take(entries.len()).collect();
        self.sources
            .insert(list.clone(), Arc::new(SourceSpans { first_lines, origins }));
        self.add(
            File::from_content(list.clone(), FileKind::CrtList, text),
            Entries::CrtList(entries),
        );
    }
}

// === impl CrtListClaims ===

impl CrtListClaims {
    pub(super) fn insert(&mut self, claims: &[CrtListClaim], rank: &ClaimantRank) {
        for (index, claim) in claims.iter().enumerate() {
            let key = (claim.list.clone(), claim.certificate.clone(), rank.clone(), index);
            self.claims.insert(key, Arc::new(claim.clone()));
        }
    }

    pub(super) fn remove(&mut self, claims: &[CrtListClaim], rank: &ClaimantRank) {
        for (index, claim) in claims.iter().enumerate() {
            self.claims
                .remove(&(claim.list.clone(), claim.certificate.clone(), rank.clone(), index));
        }
    }

    /// Builds the lines of a certificate, and updates the owners of its host names. `before` holds its previous host
    /// names.
    fn resolve(
        &mut self,
        list: &FilePath,
        certificate: &FilePath,
        before: &HashSet<&Arc<str>>,
    ) -> Option<CrtListLines> {
        let mut resolution = ClaimResolution::default();
        let claims = self
            .claims
            .range((list.clone(), certificate.clone(), ClaimantRank::default(), 0)..);
        for ((_, _, rank, _), claim) in claims.take_while(|(key, _)| key.0 == *list && key.1 == *certificate) {
            resolution.add(claim, rank);
        }
        if self.contested.contains(certificate) || !resolution.contested.is_empty() {
            return None;
        }
        for name in before
            .iter()
            .filter(|name| !resolution.host_owners.contains_key(&(list, **name)))
        {
            self.host_owners.remove(&(list.clone(), Arc::clone(name)));
        }
        for (_, name) in resolution.host_owners.keys().filter(|(_, name)| !before.contains(name)) {
            if self
                .host_owners
                .insert((list.clone(), Arc::clone(name)), certificate.clone())
                .is_some()
            {
                return None;
            }
        }
        Some(CrtListLines::new(
            list,
            resolution.lists.remove(list).unwrap_or_default(),
        ))
    }
}

// === impl ClaimResolution ===

impl<'a> ClaimResolution<'a> {
    /// Adds a claim. Host names that an earlier claim owns are skipped, unless this is the owner's second certificate.
    fn add(&mut self, claim: &'a CrtListClaim, claimant: &'a ClaimantRank) {
        let settings = LineSettings {
            certificate: &claim.certificate,
            options: &claim.options,
            exclusions: &claim.exclusions,
        };
        let new_group = HostGroup {
            names: Vec::new(),
            unnamed: false,
            oldest: claimant,
        };
        let group = self
            .lists
            .entry(&claim.list)
            .or_default()
            .entry(settings)
            .or_insert(new_group);
        group.oldest = group.oldest.min(claimant);
        group.unnamed |= claim.sni.is_empty();
        for name in &claim.sni {
            let Some(host_owner) = self.host_owners.get_mut(&(&claim.list, name)) else {
                let host_owner = HostOwner {
                    settings,
                    algorithm: claim.algorithm,
                    claimant,
                    companion: None,
                };
                self.host_owners.insert((&claim.list, name), host_owner);
                group.names.push(Arc::clone(name));
                continue;
            };
            if host_owner.settings == settings || host_owner.companion == Some(settings) {
                continue;
            }
            self.contested
                .extend([host_owner.settings.certificate.clone(), claim.certificate.clone()]);
            if host_owner.accepts_companion(claim, claimant) {
                host_owner.companion = Some(settings);
                group.names.push(Arc::clone(name));
                continue;
            }
            let owner = host_owner
                .claimant
                .object()
                .map_or_else(|| crate::assemble::describe_owner(None), |object| object.to_string());
            let message = format!(
                "the certificate for host `{name}` is already set by {owner} ({}), so {} is not used for it",
                host_owner.settings.certificate, claim.certificate
            );
            let finding = conflict(None, message).referring_to(host_owner.claimant.object());
            self.findings.push(finding.about(claimant.object()));
        }
    }
}

// === impl CrtListLines ===

impl CrtListLines {
    fn new(list: &FilePath, groups: HostGroups<'_>) -> Self {
        let mut lines = Self::default();
        for (settings, mut group) in groups {
            group.names.sort();
            for names in group
                .unnamed
                .then_some(&[][..])
                .into_iter()
                .chain(sink::crt_list_lines(&group.names))
            {
                let entry = CrtListEntry {
                    certificate: settings.certificate.clone(),
                    options: Arc::clone(settings.options),
                    // An exclusion applies to its own line only.
                    sni: [settings.exclusions, names].concat(),
                };
                lines.push(entry, group.oldest.origin(list));
            }
        }
        lines
    }

    fn push(&mut self, entry: CrtListEntry, origin: Arc<Origin>) {
        self.text.push_str(entry.certificate.as_str());
        if !entry.options.is_empty() {
            self.text.push_str(&format!(" [{}]", entry.options));
        }
        for name in &entry.sni {
            self.text.push(' ');
            self.text.push_str(name);
        }
        self.text.push('\n');
        self.entries.push((entry, origin));
    }
}

// === impl HostOwner ===

impl HostOwner<'_> {
    /// Returns whether the claim completes a pair of an RSA and an ECDSA certificate. Both must come from the owner and
    /// have the same options, because the client chooses between them.
    fn accepts_companion(&self, claim: &CrtListClaim, claimant: &ClaimantRank) -> bool {
        self.companion.is_none()
            && self.claimant == claimant
            && *self.settings.options == claim.options
            && self
                .algorithm
                .zip(claim.algorithm)
                .is_some_and(|(own, other)| own != other)
    }
}
