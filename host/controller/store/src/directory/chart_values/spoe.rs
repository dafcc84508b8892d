//! Turns the value `spoe` into a configuration file, a filter in every frontend, and a backend for the agents.

use serde_json::{Value, json};

use super::{add_missing, fields, items, libraries::is_listed};

/// HAProxy changes to the directory of a filter's file, which would break relative paths in all later lines.
const RESET_PATH: &str = "global\n  default-path current\n";

const BACKEND_OPTIONS: &str = "  {% if haproxy.at_least(3, 1) %}
  mode spop
  {% else %}
  mode tcp
  {% endif %}
  {% if dns_servers %}
  default-server resolvers haptic
  {% endif %}
";

pub(super) fn add_engines(spec: &mut Value, values: &Value) {
    let mut added = templates(values);

    // As in the chart, these replace the configuration's templates of the same names.
    add_missing(&mut added, spec.take());
    *spec = added;
}

/// Returns the configuration's `files` and `templateSnippets` for the engines.
pub(super) fn templates(values: &Value) -> Value {
    let mut templates = json!({});
    for (name, engine) in fields(&values["spoe"]["engines"]) {
        let file = format!("spoe-{name}.conf");
        let filter = format!("filter spoe engine {name} config general/{file}\n");
        templates["files"][file] = json!({ "template": engine["config"], "reloadOnChange": true });

        let snippets = &mut templates["templateSnippets"];
        snippets["sections/20-spoe"] = json!({ "template": backend(name, engine) });
        snippets["frontend-http/99-spoe"] = json!({ "template": filter });
        snippets["frontends/00-spoe"] = json!({ "template": RESET_PATH });
        if is_listed(values, "ssl") {
            snippets["frontend-https/99-spoe"] = json!({ "template": filter });
            snippets["frontends/51-spoe"] = json!({ "template": RESET_PATH });
        }
    }
    templates
}

fn backend(name: &str, engine: &Value) -> String {
    let connect_timeout = engine["connectTimeout"].as_str().unwrap_or("1s");
    let server_timeout = engine["serverTimeout"].as_str().unwrap_or("1m");
    let mut text = format!(
        "defaults haptic-spoe
  timeout connect {connect_timeout}
  timeout server {server_timeout}
  default-server check init-addr last,libc,none

backend spoe-{name} from haptic-spoe
{BACKEND_OPTIONS}"
    );

    for (index, address) in items(&engine["agents"]).filter_map(Value::as_str).enumerate() {
        text.push_str(&format!("  server agent{} {address}\n", index + 1));
    }
    text
}
