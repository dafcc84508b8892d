//! Reports which table reads each key and which key wins, for `haptic migrate`.

use std::collections::BTreeMap;

use route_options::Class;
use serde_json::Value;

use super::{
    Table,
    table::{candidates, fallback_rank},
};
use crate::options::{OptionMap, is_cumulative};

#[derive(Debug, Default, PartialEq)]
pub struct KeyResolution {
    /// The rank of the table that has a row for the key.
    pub rank: Option<i64>,
    /// The key that applies instead.
    pub winner: Option<String>,
}

/// Returns the resolution of each key that a table reads, or that yields to another. The tables are sorted by rank.
pub fn resolve_keys<'a>(keys: impl Iterator<Item = &'a String>, tables: &[Table]) -> BTreeMap<String, KeyResolution> {
    let annotations: OptionMap = keys.map(|key| (key.clone(), Value::from(""))).collect();
    let tables: Vec<_> = tables.iter().collect();
    let (annotations, shadowed) = candidates(&annotations, &tables);
    let fallback = fallback_rank(&annotations, &tables);
    let shadowed = shadowed.into_iter().map(|(key, twin)| {
        (
            key,
            KeyResolution {
                rank: None,
                winner: Some(twin),
            },
        )
    });
    let mut resolutions = shadowed.collect::<BTreeMap<_, _>>();
    let mut owners = BTreeMap::new();
    for table in tables {
        for annotation in annotations
            .iter()
            .filter(|annotation| table.reads(annotation.prefix, fallback))
        {
            let Some(row) = table.keys.get(annotation.name) else {
                continue;
            };
            let option = row.option.as_deref().unwrap_or(annotation.name);
            let (rank, key) = *owners.entry(option).or_insert((table.rank(), annotation.key));
            let yields = rank < table.rank() && !is_cumulative(option) && row.class != Class::Unsupported;
            let resolution = KeyResolution {
                rank: Some(table.rank()),
                winner: yields.then(|| key.to_owned()),
            };
            resolutions.entry(annotation.key.to_owned()).or_insert(resolution);
        }
    }
    resolutions
}
