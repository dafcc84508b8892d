//! Tests the charts with Helm 3 and Helm 4: their rendered output, the values they reject, and installation in a real
//! Kubernetes cluster.
//!
//! Each `cases/NAME/values.yaml` has a golden file. `defaults/rendered.yaml` contains all objects, and the `rendered.diff`
//! of another case the lines that differ from them. Set `HAPTIC_BLESS=1` to update the golden files.

mod access;
mod argo;
mod audit;
mod cases;
mod cert_manager;
mod daemon_set;
mod doctor;
mod dry_run;
mod exposure;
mod flux;
mod gateway;
mod host_network;
mod images;
mod install;
mod invalid_values;
mod jail;
mod lost_node;
mod network_policies;
mod own_configuration;
mod platforms;
mod ports;
mod previous_release;
mod publication;
mod published;
mod queries;
mod quickstart;
mod recipes;
mod release;
mod request_plugin;
mod restart;
mod rollout;
mod slow_balancer;
mod standalone_values;
mod subcharts;
mod tolerance;
mod traffic;
mod verdicts;
mod webhook;

use haptic_e2e::helm;
