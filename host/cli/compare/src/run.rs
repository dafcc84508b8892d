//! Sends a plan to both controllers.

use std::{collections::BTreeSet, num::NonZeroU32, time::Duration};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;

use crate::{
    Address, Aspect, ComparisonReport, ConnectError, RequestPlan,
    client::ControllerClient,
    difference::{AspectDifference, RepeatedResponses},
    request::{ComparisonRequest, Scheme},
    response::ResponseValues,
};

#[derive(Debug)]
pub struct ComparisonSettings {
    pub old: Address,
    pub new: Address,
    /// The most requests per second to each controller.
    pub rate: NonZeroU32,
    /// The limit for connecting, and again for receiving the headers of a response.
    pub timeout: Duration,
    /// Headers to compare besides the standard ones.
    pub headers: Vec<Aspect>,
    pub ignored: Vec<Aspect>,
}

#[derive(Debug, thiserror::Error)]
pub enum CompareError {
    #[error("the two addresses have no scheme in common; remove an `=off`")]
    NoScheme,
    #[error("found no host or path to request in the Ingresses")]
    NoRequest,
    #[error("cannot ignore `{0}`; name `certificate`, `protocol`, `location` or a header that is compared")]
    NotIgnorable(Aspect),
    #[error("the {0} controller is unreachable")]
    Unreachable(&'static str, #[source] ConnectError),
    #[error(
        "the {side} controller accepted connections for {scheme} but sent no response; check that the port serves \
         {scheme} without the PROXY protocol, or add `,{scheme}=off` to the address"
    )]
    Silent { side: &'static str, scheme: &'static str },
    #[error("no request got a response from both controllers")]
    NothingCompared,
}

struct Comparison<'a> {
    settings: &'a ComparisonSettings,
    old: ControllerClient,
    new: ControllerClient,
    /// The differences that have lasted for `MAX_ROUNDS`. Other requests need only one repetition to confirm them.
    confirmed: Mutex<BTreeSet<AspectDifference>>,
}

const CONCURRENT_REQUESTS: usize = 8;
/// Two controllers that split traffic evenly between two responses disagree this often in 1 of 2,048 cases.
const MAX_ROUNDS: usize = 6;

/// Sends the requests of `plan` to both controllers. Calls `progress` with the finished and the total number.
pub async fn compare(
    plan: &RequestPlan,
    settings: &ComparisonSettings,
    progress: impl Fn(usize, usize),
) -> Result<ComparisonReport, CompareError> {
    let is_compared = |aspect: &Aspect| aspect.is_standard() || settings.headers.contains(aspect);
    if let Some(aspect) = settings
        .ignored
        .iter()
        .find(|ignored| **ignored == Aspect::Status || !is_compared(ignored))
    {
        return Err(CompareError::NotIgnorable(aspect.clone()));
    }
    let has_port = |scheme: &Scheme| settings.old.port(*scheme).and(settings.new.port(*scheme)).is_some();
    let (schemes, excluded): (Vec<_>, Vec<_>) = [Scheme::Http, Scheme::Https].into_iter().partition(has_port);
    let requests: Vec<_> = plan
        .requests()
        .filter(|(request, _)| has_port(&request.scheme))
        .collect();
    if requests.is_empty() {
        return Err(if schemes.is_empty() {
            CompareError::NoScheme
        } else {
            CompareError::NoRequest
        });
    }
    let comparison = &Comparison::open(settings, &schemes).await?;
    let mut report = ComparisonReport::new(plan, settings, &excluded);
    let mut responding = BTreeSet::new();
    let repeated = stream::iter(&requests).map(async |(request, ingresses)| {
        comparison
            .repeat(request)
            .await
            .map(|rounds| (request, ingresses, rounds))
    });
    let mut results = repeated.buffered(CONCURRENT_REQUESTS);
    while let Some((request, ingresses, rounds)) = results.try_next().await? {
        for (side, observations) in [("old", &rounds.old), ("new", &rounds.new)] {
            if observations.iter().any(|observation| observation.status.is_some()) {
                responding.insert((side, request.scheme));
            }
        }
        report.add(request, ingresses, &rounds, rounds.differences(&settings.ignored));
        progress(report.summary.requests, requests.len());
    }
    let mut ports = schemes.iter().flat_map(|scheme| [("old", *scheme), ("new", *scheme)]);
    if let Some((side, scheme)) = ports.find(|port| !responding.contains(port)) {
        return Err(CompareError::Silent {
            side,
            scheme: scheme.name(),
        });
    }
    if report.summary.same + report.summary.different == 0 {
        return Err(CompareError::NothingCompared);
    }
    Ok(report.finish())
}

// === impl Comparison ===

impl<'a> Comparison<'a> {
    async fn open(settings: &'a ComparisonSettings, schemes: &[Scheme]) -> Result<Self, CompareError> {
        let spacing = (Duration::from_secs(1) / settings.rate.get()).max(Duration::from_nanos(1));
        let open = async |side, address| {
            let client = ControllerClient::open(address, schemes, spacing, settings.timeout).await;
            client.map_err(|error| CompareError::Unreachable(side, error))
        };
        let old = open("old", &settings.old).await?;
        let new = open("new", &settings.new).await?;
        Ok(Self {
            settings,
            old,
            new,
            confirmed: Mutex::default(),
        })
    }

    /// Sends a request to both controllers until they agree or their differences are confirmed.
    async fn repeat(&self, request: &ComparisonRequest) -> Result<RepeatedResponses, CompareError> {
        let observe = async |side, client: &ControllerClient| {
            let result = client
                .send(request)
                .await
                .map_err(|error| CompareError::Unreachable(side, error))?;
            Ok::<_, CompareError>(ResponseValues::new(request, result, &self.settings.headers))
        };
        let mut rounds = RepeatedResponses::default();
        for round in 1..=MAX_ROUNDS {
            let (old, new) = tokio::try_join!(observe("old", &self.old), observe("new", &self.new))?;
            rounds.old.push(old);
            rounds.new.push(new);
            let mut differences = rounds.differences(&self.settings.ignored);
            differences.retain(AspectDifference::is_consistent);
            let mut confirmed = self.confirmed.lock();
            if round == MAX_ROUNDS {
                confirmed.extend(differences);
            } else if differences
                .iter()
                .all(|difference| round > 1 && confirmed.contains(difference))
            {
                break;
            }
        }
        Ok(rounds)
    }
}
