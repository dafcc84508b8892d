//! One request of `haptic plugin run`.

use std::{collections::BTreeMap, fs, net::IpAddr, sync::Arc, time::Instant};

use anyhow::{Context as _, ensure};
use clap::Args;
use haptic_api::PartialBody;
use haptic_model::{
    Finding, FindingCode,
    traits::{PluginFailure, PluginFailureKind},
};
use haptic_plugin_host::{
    LoadedPlugin,
    request::{HttpCaller, InstanceOptions, RequestInstance, StartError},
};
use haptic_plugin_testing::{
    manifest::ManifestRequest,
    request::{DecisionText, HeadText, HeaderLine, RequestText},
};
use haptic_request_api::{CheckError, CheckRequest, Headers, Response, ResponseHead};
use haptic_request_checks::http::HttpClient;
use serde_json::{Map, Value};
use tokio::runtime::Handle;

use crate::{
    run::{CallOutcome, failure_finding},
    serve,
};

#[derive(Args, Debug)]
#[group(conflicts_with_all = ["files", "data", "base", "contract", "now", "filter"], requires = "request")]
pub(super) struct RequestOptions {
    /// Pass a request for this URL to the request handler, and print its decision
    #[arg(long, value_name = "URL")]
    pub(super) request: Option<String>,
    /// The request's method [default: GET]
    #[arg(long)]
    method: Option<String>,
    /// A header of the request; can be repeated
    #[arg(long, value_name = "NAME: VALUE")]
    header: Vec<HeaderLine>,
    /// The request's body, or @FILE to read it from a file
    #[arg(long, value_name = "TEXT|@FILE")]
    body: Option<String>,
    /// The client's address [default: 192.0.2.1]
    #[arg(long, value_name = "ADDRESS")]
    client: Option<IpAddr>,
    /// The claims that an earlier `jwt` or `oidc` check has verified
    #[arg(long, value_name = "JSON|@FILE", value_parser = serve::config)]
    claims: Option<Map<String, Value>>,
    /// The policy's settings for the request handler [default: {}]
    #[arg(long, value_name = "JSON|@FILE", value_parser = serve::config)]
    settings: Option<Map<String, Value>>,
    /// A value of a Secret that the request handler may read; can be repeated
    #[arg(long, value_name = "NAME/KEY=TEXT|@FILE")]
    secret: Vec<String>,
    /// Then pass a response with this status to the plugin's response phase, unless the plugin has responded itself
    #[arg(long, value_name = "STATUS")]
    response_status: Option<u16>,
    /// A header of that response; can be repeated
    #[arg(long, value_name = "NAME: VALUE", requires = "response_status")]
    response_header: Vec<HeaderLine>,
    /// A data file, in addition to those in the project's directory `data`; can be repeated
    #[arg(long, value_name = "NAME=FILE")]
    data_file: Vec<String>,
    /// Grant `clock`, `random`, `responses`, `state`, `target` or a URL prefix, in addition to the project's grants; can be repeated
    #[arg(long, value_name = "GRANT")]
    grant: Vec<String>,
}

/// Sends the plugin's HTTP calls to the network.
struct BlockingClient {
    client: HttpClient,
    runtime: Handle,
}

// === impl RequestOptions ===

impl RequestOptions {
    /// Blocks. The plugin's HTTP calls run on the current runtime.
    pub(super) fn run(
        &self,
        plugin: &LoadedPlugin,
        url: &str,
        manifest: &ManifestRequest,
    ) -> anyhow::Result<CallOutcome> {
        let name = plugin.name();
        let module = plugin
            .request_module()
            .with_context(|| format!("plugin `{name}` exports no request handler; remove --request"))?;
        let request = self.request(url, manifest)?;
        let failed = |kind, backtrace| {
            failure_finding(&PluginFailure {
                plugin: Arc::clone(name),
                kind,
                backtrace,
            })
        };
        let options = self.instance_options(plugin, manifest)?;
        let finding = match module.instantiate(options, Instant::now() + plugin.limits().timeout) {
            Ok(mut instance) => {
                let lacks_phase = self.response_status.is_some() && !instance.has_response_phase();
                ensure!(
                    !lacks_phase,
                    "plugin `{name}` has no response phase; remove --response-status"
                );
                match self.exchange(&mut instance, request, manifest) {
                    Ok(outcome) => return Ok(outcome),
                    Err(kind) => failed(kind, instance.backtrace().clone()),
                }
            }
            Err(error @ StartError::ResponsesNotGranted) => {
                Finding::error(FindingCode::PluginFailed, error.to_string()).hint("or pass --grant responses")
            }
            Err(StartError::Failed(kind, backtrace)) => failed(kind, backtrace),
            Err(rejected @ StartError::Settings(_)) => {
                Finding::error(FindingCode::PluginFailed, rejected.to_string()).hint("correct --config or --settings")
            }
        };
        Ok(CallOutcome {
            findings: vec![finding],
            ..CallOutcome::default()
        })
    }

    /// Runs the request phase, and then the response phase if there is a response.
    fn exchange(
        &self,
        instance: &mut RequestInstance,
        request: CheckRequest,
        manifest: &ManifestRequest,
    ) -> Result<CallOutcome, PluginFailureKind> {
        let mut call = |request: &CheckRequest| {
            let decision = instance.handle(request, Instant::now() + manifest.timeout())?;
            Ok::<_, PluginFailureKind>((DecisionText::from(&decision), instance.take_effects()))
        };
        let (mut decision, effects) = call(&request)?;
        let mut lines = [decision.lines(), effects.lines()].concat();
        if let Some(status) = self
            .response_status
            .filter(|_| matches!(decision, DecisionText::Continue(_)))
        {
            let head = HeadText {
                status,
                headers: self.response_header.clone(),
                context: None,
            }
            .to_head();
            let response = Some(ResponseHead {
                context: effects.context,
                ..head
            });
            let (second, effects) = call(&CheckRequest { response, ..request })?;
            lines.extend(
                [
                    vec![format!("after the response {status}:")],
                    second.lines(),
                    effects.lines(),
                ]
                .concat(),
            );
            decision = second;
        }
        Ok(CallOutcome {
            decision: Some(decision),
            summary: lines.join("\n") + "\n",
            ..CallOutcome::default()
        })
    }

    fn request(&self, url: &str, manifest: &ManifestRequest) -> anyhow::Result<CheckRequest> {
        let text = RequestText {
            method: self.method.clone(),
            url: url.to_owned(),
            headers: self.header.clone(),
            client: self.client,
            claims: self.claims.clone(),
            ..RequestText::default()
        };
        let mut request = text.to_request().map_err(anyhow::Error::msg)?;
        request.body = self.body.as_deref().map(read).transpose()?.unwrap_or_default();
        let length = request.body.len();
        let limit = manifest.body_bytes as usize;
        request.is_body_complete = limit > 0 && length <= limit;
        ensure!(
            length <= limit || manifest.partial_body == PartialBody::Inspect,
            "the body has {length} bytes, but the plugin reads {limit}; set `request.bodyBytes` or \
             `request.partialBody` in plugin.yaml"
        );
        request.body.truncate(limit);
        Ok(request)
    }

    fn instance_options(&self, plugin: &LoadedPlugin, manifest: &ManifestRequest) -> anyhow::Result<InstanceOptions> {
        let mut options = InstanceOptions::new(Arc::clone(plugin.name()));
        plugin.config().clone_into(&mut options.config);
        options.settings = Value::from(self.settings.clone().unwrap_or_default()).to_string();
        options.memory_bytes = plugin.limits().memory_bytes;
        options.secrets = Arc::new(self.secrets()?);
        options.grants = manifest.grants.to_grants();
        for grant in &self.grant {
            match grant.as_str() {
                "clock" => options.grants.clock = true,
                "random" => options.grants.random = true,
                "responses" => options.grants.responses = true,
                "state" => options.grants.state = true,
                "target" => options.grants.target = true,
                url => options.grants.urls.push(url.to_owned()),
            }
        }
        options.data = manifest.data.clone();
        for argument in &self.data_file {
            let (name, file) = argument.split_once('=').context("--data-file must be NAME=FILE")?;
            let content = fs::read(file).with_context(|| format!("reading {file}"))?;
            Arc::make_mut(&mut options.data).insert(name.to_owned(), content.into());
        }
        let client = HttpClient::new(&options.grants.urls)
            .ok()
            .context("a grant must be `clock`, `random`, `responses`, `state`, `target` or a URL prefix such as https://auth.example/v1/")?;
        options.http = Arc::new(BlockingClient {
            client,
            runtime: Handle::current(),
        });
        Ok(options)
    }

    /// Parses the Secrets here instead of in clap, whose errors would quote their values.
    fn secrets(&self) -> anyhow::Result<BTreeMap<String, String>> {
        let parse = |secret: &String| {
            let parts = secret.split_once('=').filter(|(name, _)| name.contains('/'));
            let (name, value) = parts.context("--secret must be NAME/KEY=TEXT or NAME/KEY=@FILE")?;
            let value = String::from_utf8(read(value)?).with_context(|| format!("reading the Secret `{name}`"))?;
            Ok((name.to_owned(), value))
        };
        self.secret.iter().map(parse).collect()
    }
}

fn read(argument: &str) -> anyhow::Result<Vec<u8>> {
    match argument.strip_prefix('@') {
        Some(file) => fs::read(file).with_context(|| format!("reading {file}")),
        None => Ok(argument.into()),
    }
}

// === impl BlockingClient ===

impl HttpCaller for BlockingClient {
    fn call(
        &self,
        method: &str,
        url: &str,
        headers: &Headers,
        body: Vec<u8>,
        deadline: Instant,
    ) -> Result<Response, CheckError> {
        self.runtime.block_on(async {
            let response = tokio::time::timeout_at(deadline.into(), self.client.send(method, url, headers, body)).await;
            response.map_err(|_| CheckError::Unavailable("the request's deadline has passed".to_owned()))?
        })
    }
}
