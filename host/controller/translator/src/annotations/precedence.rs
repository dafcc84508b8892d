//! Reports which table reads each key and which key wins, for `haptic migrate`.

use std::collections::BTreeMap;

use route_options::Class;
use serde::{Deserialize, Serialize};

use super::{
    Table,
    table::{candidates, fallback_rank},
};
use crate::options::{OptionMap, is_cumulative};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct PrecedenceInput {
    annotations: OptionMap,
    /// The tables by rank.
    tables: Vec<Table>,
}

#[derive(Debug, Default, PartialEq, Serialize)]
pub(crate) struct Resolution {
    /// The rank of the table that has a row for the key.
    rank: Option<i64>,
    /// The key that applies instead.
    winner: Option<String>,
}

/// Returns the resolution of each key that a table reads, or that yields to another.
pub(crate) fn resolve(PrecedenceInput { annotations, tables }: PrecedenceInput) -> BTreeMap<String, Resolution> {
    let (annotations, shadowed) = candidates(&annotations, &tables);
    let fallback = fallback_rank(&annotations, &tables);
    let shadowed = shadowed.into_iter().map(|(key, twin)| (key, Resolution { rank: None, winner: Some(twin) }));
    let mut resolutions = shadowed.collect::<BTreeMap<_, _>>();
    let mut owners = BTreeMap::new();
    for table in &tables {
        for annotation in annotations.iter().filter(|annotation| table.reads(annotation.prefix, fallback)) {
            let Some(row) = table.keys.get(annotation.name) else { continue };
            let option = row.option.as_deref().unwrap_or(annotation.name);
            let (rank, key) = *owners.entry(option).or_insert((table.rank(), annotation.key));
            let yields = rank < table.rank() && !is_cumulative(option) && row.class != Class::Unsupported;
            let resolution = Resolution { rank: Some(table.rank()), winner: yields.then(|| key.to_owned()) };
            resolutions.entry(annotation.key.to_owned()).or_insert(resolution);
        }
    }
    resolutions
}
