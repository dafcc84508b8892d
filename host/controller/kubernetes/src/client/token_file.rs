//! A bearer token in a file that is rotated. kube's own reader fails on a trailing newline, and adopts an empty file.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use http::HeaderValue;
use kube::config::AuthInfo;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::client::ConnectError;

/// How long a token is used before the file is read again.
const RELOAD_INTERVAL: Duration = Duration::from_secs(50);

#[derive(Clone)]
pub(super) struct TokenFile {
    path: PathBuf,
    cached: Arc<Mutex<CachedToken>>,
}

struct CachedToken {
    authorization: HeaderValue,
    read_at: Instant,
}

impl TokenFile {
    /// Takes over the user's token file. As in kubectl, it wins over an inline token, which is its fallback.
    pub(super) fn take_from(user: &mut AuthInfo) -> Result<Option<Self>, ConnectError> {
        let Some(path) = user.token_file.take().filter(|path| !path.is_empty()) else {
            return Ok(None);
        };

        let path = PathBuf::from(path);
        let authorization = match read(&path) {
            Ok(authorization) => authorization,
            Err(_) if user.token.is_some() => return Ok(None),
            Err(source) => return Err(ConnectError::TokenFile { path, source }),
        };

        let read_at = Instant::now();
        let cached = Arc::new(Mutex::new(CachedToken { authorization, read_at }));
        Ok(Some(Self { path, cached }))
    }

    /// Returns the value of the `Authorization` header. The last token stays in use while the file is unusable.
    pub(super) fn authorization(&self) -> HeaderValue {
        let mut cached = self.cached.lock();

        if cached.read_at.elapsed() >= RELOAD_INTERVAL
            && let Ok(authorization) = read(&self.path)
        {
            cached.authorization = authorization;
            cached.read_at = Instant::now();
        }
        cached.authorization.clone()
    }
}

fn read(path: &Path) -> io::Result<HeaderValue> {
    let content = std::fs::read_to_string(path)?;
    let token = content.trim();
    if token.is_empty() {
        return Err(io::Error::other("the file is empty"));
    }

    let mut authorization = HeaderValue::try_from(format!("Bearer {token}")).map_err(io::Error::other)?;
    authorization.set_sensitive(true);
    Ok(authorization)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn token_is_trimmed_and_rotated_but_never_replaced_by_nothing() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "first\n").unwrap();
        let mut user = AuthInfo {
            token: Some("inline".into()),
            token_file: Some(file.path().display().to_string()),
            ..AuthInfo::default()
        };
        let token = TokenFile::take_from(&mut user).unwrap().unwrap();
        assert_eq!(token.authorization(), "Bearer first");

        std::fs::write(&file, "").unwrap();
        tokio::time::advance(RELOAD_INTERVAL).await;
        assert_eq!(token.authorization(), "Bearer first");

        std::fs::write(&file, "second").unwrap();
        assert_eq!(token.authorization(), "Bearer second");
    }
}
