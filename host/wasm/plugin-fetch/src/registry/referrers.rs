//! Lists the manifests that refer to an image, such as its signatures.

use haptic_model::Digest;
use http::{StatusCode, header};
use reqwest::Url;

use crate::{
    FetchError, Reason,
    registry::{Descriptor, MAX_MANIFEST_BYTES, Repository, manifest::Index, registry_success},
    transport::{FetchRequest, HttpResponse},
};

const INDEX_TYPE: &str = "application/vnd.oci.image.index.v1+json";

const MAX_PAGES: usize = 32;

impl Repository<'_> {
    /// Returns the digests of the first `limit` referrers of `subject` that `is_wanted` accepts.
    pub(crate) async fn referrers(
        &self,
        subject: Digest,
        is_wanted: fn(&Descriptor) -> bool,
        limit: usize,
    ) -> Result<Vec<Digest>, FetchError> {
        let mut url = self.url(&format!("referrers/sha256:{subject}"))?;
        let mut digests = Vec::new();
        for page in 0..MAX_PAGES {
            let response = self
                .send(FetchRequest::get(url).header(header::ACCEPT, INDEX_TYPE))
                .await?;
            // Artifactory responds with 406 where the specification has 404.
            let lacks_api = [StatusCode::NOT_FOUND, StatusCode::NOT_ACCEPTABLE].contains(&response.status);
            let (index, next) = if page == 0 && lacks_api {
                (self.fallback_index(subject).await?, None)
            } else {
                read_page(response).await?
            };

            let wanted = index.manifests.iter().filter(|referrer| is_wanted(referrer));
            digests.extend(wanted.filter_map(Descriptor::digest));
            match next {
                Some(next) if digests.len() < limit => url = next,
                _ => break,
            }
        }

        digests.truncate(limit);
        Ok(digests)
    }

    /// Reads the index that clients maintain in a registry without the referrers API.
    async fn fallback_index(&self, subject: Digest) -> Result<Index, FetchError> {
        let Some(found) = self.manifest(&format!("sha256-{subject}")).await? else {
            return Ok(Index::default());
        };
        Ok(Index::parse(&found.bytes).unwrap_or_default())
    }
}

/// Returns a page of the list, and the URL of the next one.
async fn read_page(response: HttpResponse) -> Result<(Index, Option<Url>), FetchError> {
    let response = registry_success(response).await?;
    let link = response.header_values(header::LINK).find_map(next_link);
    let next = link.map(|link| response.resolve(link)).transpose()?;

    let redacted = response.redacted().to_owned();
    let body = response.read(MAX_MANIFEST_BYTES).await?;
    let Some(index) = Index::parse(&body) else {
        let message = format!("{redacted} did not return an image index");
        return Err(FetchError::new(Reason::ServerError, message, "check the registry"));
    };
    Ok((index, next))
}

/// Returns the target with the relation `next` in the value of a `Link` header.
fn next_link(value: &str) -> Option<&str> {
    for link in value.split('<').skip(1) {
        let (target, parameters) = link.split_once('>')?;
        if parameters.split([';', ',']).any(is_next_relation) {
            return Some(target);
        }
    }
    None
}

fn is_next_relation(parameter: &str) -> bool {
    let Some((name, value)) = parameter.split_once('=') else {
        return false;
    };
    let mut relations = value.split(['"', ' ']);
    name.trim().eq_ignore_ascii_case("rel") && relations.any(|relation| relation.eq_ignore_ascii_case("next"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_next_link_among_others() {
        assert_eq!(next_link(r#"</a?n=1,2>; rel="next""#), Some("/a?n=1,2"));
        assert_eq!(
            next_link(r#"</a>; rel=prev, </b>; title="x"; REL="last next""#),
            Some("/b")
        );
        assert_eq!(next_link("</a>;rel=next, </b>;rel=last"), Some("/a"));
        assert_eq!(next_link(r#"</a>; title="next""#), None);
    }
}
