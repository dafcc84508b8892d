//! Names the field at a position in a JSON text.

enum Step {
    Field(String),
    Item(usize),
}

/// Returns the path of the value that ends at or contains the byte `offset`, such as `targets[0].weight`.
pub(super) fn field_at(json: &str, offset: usize) -> String {
    let mut steps = Vec::new();
    let mut text = String::new();
    let mut is_quoted = false;
    let mut is_escaped = false;
    for (_, c) in json.char_indices().take_while(|(index, _)| *index < offset) {
        match (c, steps.last_mut()) {
            _ if is_quoted => {
                is_quoted = is_escaped || c != '"';
                is_escaped = !is_escaped && c == '\\';
                text.extend(is_quoted.then_some(c));
            }
            ('"', _) => (text, is_quoted) = (String::new(), true),
            ('{', _) => steps.push(Step::Field(String::new())),
            ('[', _) => steps.push(Step::Item(0)),
            ('}' | ']', _) => drop(steps.pop()),
            (':', Some(Step::Field(name))) => name.clone_from(&text),
            (',', Some(Step::Field(name))) => name.clear(),
            (',', Some(Step::Item(index))) => *index += 1,
            _ => {}
        }
    }
    let step = |step: &Step| match step {
        Step::Field(name) if name.is_empty() => String::new(),
        Step::Field(name) => format!(".{name}"),
        Step::Item(index) => format!("[{index}]"),
    };
    steps
        .iter()
        .map(step)
        .collect::<String>()
        .trim_start_matches('.')
        .to_owned()
}

#[cfg(test)]
mod tests {
    use crate::entries::parse;

    #[test]
    fn an_error_names_its_field() {
        for (route, expected) in [
            (r#"{"hosts":"a"}"#, "`hosts`: invalid type"),
            (
                r#"{"name":"a\",[","targets":[{"backend":"a"},{"backend":7}]}"#,
                "`targets[1].backend`: invalid type",
            ),
            (r#"{"name":"a","host":[]}"#, "unknown field `host`"),
        ] {
            assert!(
                parse(route).is_err_and(|error| error.starts_with(expected)),
                "{:?}",
                parse(route).err()
            );
        }
    }
}
