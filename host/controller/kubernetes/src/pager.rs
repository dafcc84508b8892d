//! Fetches the pages of a list, with a page size that keeps each response below the size limit.

use bytes::Bytes;

use crate::{Api, ApiError};

/// The divisor of the page size after an oversized response. It is large because each such response is a wasted
/// download.
const SHRINK_FACTOR: usize = 4;

/// The page size of one list.
pub(crate) struct Pager<'a> {
    api: &'a Api,
    objects: usize,
}

// === impl Pager ===

impl<'a> Pager<'a> {
    pub(crate) fn new(api: &'a Api) -> Self {
        Self {
            api,
            objects: api.limits().page,
        }
    }

    /// Fetches one page from the URI that `uri` returns for a page size. A continue token is valid for any page size.
    pub(crate) async fn get(&mut self, uri: impl Fn(usize) -> String, accept: &str) -> Result<Bytes, ApiError> {
        let limits = self.api.limits();
        loop {
            match self.api.get(&uri(self.objects), accept).await {
                Err(ApiError::TooLarge { limit }) if self.objects <= 1 => {
                    return Err(ApiError::ObjectTooLarge { limit });
                }
                Err(ApiError::TooLarge { limit }) => {
                    self.objects = self.objects.div_ceil(SHRINK_FACTOR);
                    tracing::debug!(
                        limit,
                        objects = self.objects,
                        "list page is too large; requesting fewer objects"
                    );
                }
                Ok(page) => {
                    // A few large objects must not slow down the rest of the list.
                    if page.len() < limits.bytes / SHRINK_FACTOR {
                        self.objects = self.objects.saturating_mul(2).min(limits.page);
                    }
                    return Ok(page);
                }
                Err(error) => return Err(error),
            }
        }
    }
}
