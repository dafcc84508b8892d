//! What the HAProxy pods have besides the rendered files.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Files, environment variables and ports that exist where HAProxy runs. `haproxy -c` runs in a sandbox without them,
/// and gets stand-ins for those that are declared here.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HAProxyPod {
    /// The files and directories that haproxy.cfg names and that no template renders.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 1024))]
    pub files: Vec<PodFile>,
    /// The environment variables, each with an example value for the check. This does not set them in the pods.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 256))]
    pub variables: BTreeMap<String, String>,
    /// The ports that the pods declare. A `bind` line on another port gets a warning. The Helm chart sets this. Default:
    /// not checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub ports: Option<Vec<PodPort>>,
}

/// A port of the HAProxy pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PodPort {
    /// The port number.
    #[schemars(range(min = 1, max = 65535))]
    pub port: u16,
    /// The protocol. Default: TCP.
    #[serde(default)]
    pub protocol: PortProtocol,
}

/// The transport protocol of a port.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
pub enum PortProtocol {
    /// TCP.
    #[default]
    Tcp,
    /// UDP, which QUIC uses.
    Udp,
}

/// A file of the HAProxy pods, or a directory with all its files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PodFile {
    /// The absolute path.
    #[schemars(length(min = 2, max = 4096), pattern("^/"))]
    pub path: String,
    /// The content that the check reads instead, such as a Lua script that registers the same actions. Default: a
    /// minimal file of the kind that the line needs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stand_in: Option<String>,
}
