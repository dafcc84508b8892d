//! What a plugin does in a call besides returning a decision.

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Effects {
    /// The path for the backend.
    pub path: Option<String>,
    /// The query for the backend. An empty one removes it.
    pub query: Option<String>,
    /// The bytes for the plugin's response phase.
    pub context: Vec<u8>,
    pub counts: Vec<Count>,
    pub log_fields: Vec<(String, String)>,
}

/// An addition to one of a plugin's counters. Neither text needs escaping.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Count {
    pub name: String,
    pub label: String,
    pub amount: u32,
}

impl Effects {
    /// Returns one line for each effect, as cases and `haptic plugin run` show them.
    pub fn lines(&self) -> Vec<String> {
        let context = (!self.context.is_empty()).then(|| String::from_utf8_lossy(&self.context).into_owned());
        let single = [
            ("path", self.path.clone()),
            ("query", self.query.clone()),
            ("context", context),
        ];
        let single = single
            .into_iter()
            .filter_map(|(name, value)| Some(format!("{name}: {}", value?)));
        let counts = self
            .counts
            .iter()
            .map(|Count { name, label, amount }| format!("count: {name}({label}) +{amount}"));
        single
            .chain(counts)
            .chain(
                self.log_fields
                    .iter()
                    .map(|(name, value)| format!("log: {name}={value}")),
            )
            .collect()
    }
}
