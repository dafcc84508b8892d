//! What pods in the host network serve on the addresses of their nodes.

use anyhow::Result;
use serde_json::Value;

use crate::{cases::Case, helm::Helm};

#[test]
#[ignore = "make test-cluster"]
fn metrics_stay_on_the_node_unless_the_operator_exposes_them() -> Result<()> {
    let helm = Helm::four()?;
    for is_exposed in [false, true] {
        let values = format!(
            "--set=haproxy.hostNetwork=true,controller.hostNetwork=true,webhook.port=9443,\
             metrics.onHostNetwork={is_exposed}"
        );
        let rendered = helm.render_with(&Case::named("defaults").values(), &[&values])?;
        let text = Value::from(rendered).to_string();

        for on_loopback in [
            "--probe-listen=127.0.0.1:5557",
            "--metrics-listen=127.0.0.1:9090",
            r#""metrics_address":"127.0.0.1""#,
            r#""host":"127.0.0.1""#,
        ] {
            assert_eq!(text.contains(on_loopback), !is_exposed, "{on_loopback}");
        }
    }
    Ok(())
}
