#![allow(clippy::unwrap_used, reason = "tests")]

use crate::standalone::epoch::next;

#[tokio::test]
async fn exceeds_both_stored_and_agent_epoch() {
    let directory = tempfile::tempdir().unwrap();
    assert_eq!(next(directory.path(), 0).await.unwrap(), 1);
    assert_eq!(next(directory.path(), 0).await.unwrap(), 2);
    assert_eq!(next(directory.path(), 41).await.unwrap(), 42);
    assert_eq!(next(directory.path(), 0).await.unwrap(), 43);
    tokio::fs::write(directory.path().join("epoch"), "4").await.unwrap();
    assert_eq!(
        next(directory.path(), 43).await.unwrap(),
        44,
        "a lost counter does not produce a stale epoch"
    );
}

#[tokio::test]
async fn error_names_unwritable_path() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("not-a-folder");
    tokio::fs::write(&file, "").await.unwrap();
    let error = next(&file, 0).await.unwrap_err();
    assert!(error.to_string().contains("not-a-folder/epoch"), "{error}");
}
