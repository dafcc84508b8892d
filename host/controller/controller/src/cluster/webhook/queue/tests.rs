#![allow(clippy::unwrap_used, reason = "tests")]

use haptic_model::ObjectRef;
use prometheus_client::{encoding::text::encode, registry::Registry};
use tokio::time::sleep;

use super::*;

fn proposal(name: &str) -> Proposal {
    Proposal {
        object: ObjectRef::new("Service", "shop", name),
        changes: Vec::new(),
        lenient: None,
    }
}

fn queue() -> (Arc<AdmissionQueue>, Registry) {
    let mut registry = Registry::default();
    let metrics = WebhookMetrics::register(&mut registry);
    (AdmissionQueue::new(metrics), registry)
}

fn depth(registry: &Registry) -> String {
    let mut text = String::new();
    encode(&mut text, registry).unwrap();
    let line = text
        .lines()
        .find(|line| line.starts_with("haptic_admission_queue_depth "))
        .unwrap();
    line.rsplit(' ').next().unwrap().to_owned()
}

fn names(tickets: &[Ticket]) -> Vec<&str> {
    tickets.iter().map(|ticket| &*ticket.proposal.object.name).collect()
}

#[tokio::test(start_paused = true)]
async fn batches_waiting_requests_with_one_per_object() {
    let (queue, registry) = queue();
    let waiting: Vec<_> = ["a", "b", "a", "c"]
        .map(|name| queue.enqueue(proposal(name), Effect::Stored).unwrap())
        .into();
    assert_eq!(depth(&registry), "4");
    let first = queue.next().await;
    assert_eq!(names(&first), ["a", "b", "c"]);
    assert_eq!(depth(&registry), "1");
    assert_eq!(
        names(&queue.next().await),
        ["a"],
        "an object's second write is reviewed after its first"
    );
    for ticket in first {
        ticket
            .reply
            .send(AdmissionDecision::Allowed { warnings: Vec::new() })
            .unwrap();
    }
    let mut waiting = waiting.into_iter();
    let decision = waiting.next().unwrap().decision(Duration::from_secs(9)).await;
    assert!(matches!(decision, Some(AdmissionDecision::Allowed { .. })));
}

#[tokio::test(start_paused = true)]
async fn dry_runs_never_share_a_batch_with_writes() {
    let (queue, _) = queue();
    let requests = [
        ("a", Effect::DryRun),
        ("b", Effect::Stored),
        ("c", Effect::DryRun),
        ("d", Effect::Stored),
    ];
    let _waiting = requests.map(|(name, effect)| queue.enqueue(proposal(name), effect).unwrap());
    assert_eq!(names(&queue.next().await), ["a", "c"]);
    assert_eq!(names(&queue.next().await), ["b", "d"]);
}

#[tokio::test(start_paused = true)]
async fn abandoned_request_leaves_the_queue() {
    let (queue, registry) = queue();
    drop(queue.enqueue(proposal("gone"), Effect::Stored).unwrap());
    assert_eq!(depth(&registry), "0");
    let slow = queue.enqueue(proposal("slow"), Effect::Stored).unwrap();
    assert!(
        slow.decision(Duration::from_secs(9)).await.is_none(),
        "the request timed out"
    );
    assert_eq!(depth(&registry), "0");
    let stays = queue.enqueue(proposal("stays"), Effect::Stored).unwrap();
    let abandoned = queue.enqueue(proposal("reviewed"), Effect::Stored).unwrap();
    let mut taken = queue.next().await;
    drop(abandoned);
    // The reviewer is notified and continues with the other requests.
    taken[1].reply.closed().await;
    assert!(!taken[0].reply.is_closed());
    drop(stays);
}

#[tokio::test(start_paused = true)]
async fn queue_and_batch_size_are_bounded() {
    let (queue, _registry) = queue();
    let waiting: Vec<_> = (0..QUEUE_CAPACITY)
        .map(|number| queue.enqueue(proposal(&number.to_string()), Effect::Stored).unwrap())
        .collect();
    assert!(queue.enqueue(proposal("late"), Effect::Stored).is_err());
    let batch = queue.next().await;
    assert_eq!(batch.len(), MAX_BATCH_SIZE, "the batch size is bounded too");
    assert!(queue.enqueue(proposal("late"), Effect::Stored).is_ok());
    drop(waiting);
}

/// Returns the size of the batch and the length of the wait, if a request arrives every 23 ms.
async fn gather_steady_arrivals(writers: usize) -> (usize, Duration) {
    let (queue, _registry) = queue();
    let started = Instant::now();
    let arrivals = async {
        let mut waiting = Vec::new();
        for number in 0..40 {
            waiting.push(queue.enqueue(proposal(&number.to_string()), Effect::Stored).unwrap());
            sleep(Duration::from_millis(23)).await;
        }
        waiting
    };
    let batch = async {
        queue.gather(writers, Duration::from_secs(5)).await;
        (queue.next().await.len(), started.elapsed())
    };
    tokio::join!(arrivals, batch).1
}

#[tokio::test(start_paused = true)]
async fn steady_arrivals_are_gathered_for_a_limited_time() {
    assert_eq!(gather_steady_arrivals(40).await, (14, Duration::from_millis(300)));
}

#[tokio::test(start_paused = true)]
async fn gathering_ends_when_every_writer_is_waiting() {
    assert_eq!(gather_steady_arrivals(6).await, (6, Duration::from_millis(5 * 23)));
}

#[tokio::test(start_paused = true)]
async fn gathering_ends_when_arrivals_stop_or_the_batch_is_full() {
    let (queue, _registry) = queue();
    let took = Duration::from_millis(40);
    let started = Instant::now();
    queue.gather(QUEUE_CAPACITY, took).await;
    assert_eq!(started.elapsed(), took);
    let _waiting: Vec<_> = (0..MAX_BATCH_SIZE)
        .map(|number| queue.enqueue(proposal(&number.to_string()), Effect::Stored).unwrap())
        .collect();
    queue.gather(QUEUE_CAPACITY, took).await;
    assert_eq!(started.elapsed(), took);
}
