//! The filter implementations.

use std::net::IpAddr;

use haptic_plugin_sdk::{Arguments, FilterError};
use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use serde_json::Value;

use crate::Network;

pub(crate) fn cidr_contains(_: &Network, value: Value, arguments: Arguments) -> Result<Value, FilterError> {
    let [address] = arguments.bind(["address"])?;
    let address = address.ok_or_else(|| FilterError::refused("missing argument `address`"))?;
    let address = network(&address)?;
    let networks = networks(&value)?;
    Ok(networks.iter().any(|network| network.contains(&address)).into())
}

pub(crate) fn cidr_collapse(_: &Network, value: Value, arguments: Arguments) -> Result<Value, FilterError> {
    let [] = arguments.bind([])?;
    let mut v4 = Vec::new();
    let mut v6 = Vec::new();
    for network in networks(&value)? {
        match network {
            IpNet::V4(network) => v4.push(network),
            IpNet::V6(network) => v6.push(network),
        }
    }
    let mut v4 = Ipv4Net::aggregate(&v4);
    let mut v6 = Ipv6Net::aggregate(&v6);
    v4.sort();
    v6.sort();
    let texts = v4
        .iter()
        .map(ToString::to_string)
        .chain(v6.iter().map(ToString::to_string));
    Ok(texts.map(Value::from).collect())
}

pub(crate) fn cidr_normalize(_: &Network, value: Value, arguments: Arguments) -> Result<Value, FilterError> {
    let [] = arguments.bind([])?;
    Ok(network(&value)?.trunc().to_string().into())
}

pub(crate) fn ip_version(_: &Network, value: Value, arguments: Arguments) -> Result<Value, FilterError> {
    let [] = arguments.bind([])?;
    Ok(match network(&value)? {
        IpNet::V4(_) => 4.into(),
        IpNet::V6(_) => 6.into(),
    })
}

/// Parses one network or a list of networks.
fn networks(value: &Value) -> Result<Vec<IpNet>, FilterError> {
    match value {
        Value::Array(values) => {
            let numbered = (1_usize..).zip(values);
            numbered
                .map(|(number, value)| parse(value).ok_or_else(|| invalid(&format!("item {number}"))))
                .collect()
        }
        value => Ok(vec![network(value)?]),
    }
}

fn network(value: &Value) -> Result<IpNet, FilterError> {
    parse(value).ok_or_else(|| invalid("the value"))
}

/// Parses a network. A bare address is treated as a single-host network.
fn parse(value: &Value) -> Option<IpNet> {
    let text = value.as_str()?;
    if text.contains('/') {
        return text.parse().ok();
    }
    text.parse::<IpAddr>().map(IpNet::from).ok()
}

/// Names only the position, because lists come from ConfigMaps and URLs that the finding's reader may not read.
fn invalid(position: &str) -> FilterError {
    FilterError::refused(format!(
        "{position} is not an IP address or network; use e.g. `10.0.0.0/8` or `2001:db8::1`"
    ))
}
