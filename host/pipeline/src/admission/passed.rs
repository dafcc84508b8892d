//! Remembers the file sets that HAProxy has passed, because a dry run or a retry repeats the output of a write.

use std::{collections::VecDeque, sync::Arc};

use haptic_model::{Digest, FileSet, Framer};
use parking_lot::Mutex;

use crate::check::{Cancellation, CheckRequest, CheckResult, ConfigCheck};

/// Number of passed checks to remember.
const CAPACITY: usize = 64;

/// A checker that does not repeat a recent check that passed. The jail has no other input than the files and the
/// request.
pub(super) struct PassedChecks {
    check: Arc<dyn ConfigCheck>,
    /// Newest first.
    passed: Mutex<VecDeque<PassedCheck>>,
}

struct PassedCheck {
    files: Digest,
    request: CheckRequest,
    result: CheckResult,
}

impl PassedChecks {
    pub(super) fn new(check: Arc<dyn ConfigCheck>) -> Self {
        Self { check, passed: Mutex::default() }
    }
}

impl ConfigCheck for PassedChecks {
    fn check(&self, files: &FileSet, request: CheckRequest, cancelled: &Cancellation) -> CheckResult {
        let digest = identify(files);
        if !cancelled.is_cancelled()
            && let Some(known) = self.passed.lock().iter().find(|it| it.files == digest && it.request == request)
        {
            return known.result.clone();
        }
        let result = self.check.check(files, request, cancelled);
        if matches!(result, CheckResult::Passed { .. }) {
            let mut passed = self.passed.lock();
            passed.truncate(CAPACITY - 1);
            passed.push_front(PassedCheck { files: digest, request, result: result.clone() });
        }
        result
    }
}

fn identify(files: &FileSet) -> Digest {
    let mut framer = Framer::default();
    for file in files.values() {
        // The kind and the mark decide which of HAProxy's messages are withheld.
        let marks = [file.kind as u8, u8::from(file.sensitive)];
        framer.field(file.path.as_str()).field(marks).field(file.digest.as_bytes());
    }
    framer.finish()
}
