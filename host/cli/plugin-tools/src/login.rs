//! Reads the registry credentials that `docker login` saved. Only the CLI runs credential helpers.

use std::{env, fs, io, path::PathBuf, process::Stdio, time::Duration};

use anyhow::{Context as _, bail, ensure};
use haptic_plugin_fetch::{Credentials, DockerConfig, ImageReference};
use serde::Deserialize;
use tokio::{io::AsyncWriteExt as _, process::Command};

/// The help text of the commands that use saved credentials.
pub(crate) const HELP: &str = "Credentials for a registry are read from $DOCKER_CONFIG/config.json or \
     ~/.docker/config.json, if present, and from the credential helpers that it names.";

/// Long enough for a user to unlock a keychain.
const HELPER_TIMEOUT: Duration = Duration::from_mins(2);

/// The output of a helper that has no credentials for the registry.
const NOT_FOUND: &str = "credentials not found in native keychain";

/// The user name with which a helper marks its secret as an identity token.
const TOKEN_USER: &str = "<token>";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct HelperResponse {
    username: String,
    secret: String,
}

/// Returns the saved credentials for an image, best first. A missing file is not an error, but an unreadable one is.
pub(crate) async fn saved_credentials(image: &ImageReference) -> anyhow::Result<Vec<Credentials>> {
    let dir = env::var_os("DOCKER_CONFIG").map(PathBuf::from);
    let dir = dir.or_else(|| Some(PathBuf::from(env::var_os("HOME")?).join(".docker")));
    let Some(path) = dir.map(|dir| dir.join("config.json")) else {
        return Ok(Vec::new());
    };
    let json = match fs::read(&path) {
        Ok(json) => json,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(error).with_context(|| format!("reading {}", path.display())),
    };
    let config = DockerConfig::parse(&json).with_context(|| format!("reading {}", path.display()))?;
    let mut credentials = Vec::new();
    if let Some(helper) = config.helper_for(image) {
        let found = run_helper(helper, image).await;
        credentials.extend(found.with_context(|| format!("running the credential helper set in {}", path.display()))?);
    }
    credentials.extend(config.for_image(image));
    Ok(credentials)
}

/// Runs `docker-credential-HELPER get`. Returns `None` if the helper has no credentials for the registry.
async fn run_helper(helper: &str, image: &ImageReference) -> anyhow::Result<Option<Credentials>> {
    ensure!(
        !helper.contains('/'),
        "`{helper}` is not a helper name; use the part after `docker-credential-`"
    );
    let program = format!("docker-credential-{helper}");
    let mut command = Command::new(&program);
    command
        .arg("get")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .kill_on_drop(true);
    let mut child = match command.spawn() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            bail!("`{program}` is not in PATH; install it, or remove `{helper}` from that file")
        }
        child => child.with_context(|| format!("starting `{program}`"))?,
    };
    let mut input = child.stdin.take().expect("standard input is piped");
    match input.write_all(image.login_server().as_bytes()).await {
        // A helper may exit without reading its input. Its exit status decides.
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            return Err(error).with_context(|| format!("writing to `{program}`"));
        }
        _ => drop(input),
    }
    let next_step = format!("run `docker login {}`, and try again", image.registry());
    let Ok(output) = tokio::time::timeout(HELPER_TIMEOUT, child.wait_with_output()).await else {
        bail!("`{program}` did not finish within {HELPER_TIMEOUT:?}; {next_step}");
    };
    let output = output.with_context(|| format!("waiting for `{program}`"))?;
    if !output.status.success() {
        // The protocol puts error messages on standard output.
        let text = String::from_utf8_lossy(&output.stdout);
        let message = text.trim().lines().next().unwrap_or_default();
        ensure!(
            message == NOT_FOUND,
            "`{program}` failed ({}): {message}; {next_step}",
            output.status
        );
        return Ok(None);
    }
    // The parser's error may quote the secret.
    let Ok(HelperResponse { username, secret }) = serde_json::from_slice(&output.stdout) else {
        bail!("`{program}` did not print JSON with `Username` and `Secret`; {next_step}");
    };
    Ok(match username.as_str() {
        _ if secret.is_empty() => None,
        TOKEN_USER => Some(Credentials::identity_token(secret)),
        _ => Some(Credentials::new(username, secret)),
    })
}
