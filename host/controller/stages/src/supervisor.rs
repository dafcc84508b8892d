//! Owns all tasks of an iteration. If one exits before shutdown, the iteration fails with an error that names it.

use std::{future::Future, time::Duration};

use thiserror::Error;
use tokio::task::{JoinError, JoinSet};

use crate::bus::BusFailure;

/// How long the stages may take to finish their work on shutdown.
const STOP_TIMEOUT: Duration = Duration::from_secs(100);

#[derive(Default)]
pub struct Supervisor {
    tasks: JoinSet<(&'static str, Result<(), StageError>)>,
}

/// The reason an iteration failed.
#[derive(Debug, Error)]
pub enum IterationError {
    #[error("the {stage} stage exited unexpectedly")]
    UnexpectedExit { stage: &'static str },
    #[error("the {stage} stage failed")]
    Failed {
        stage: &'static str,
        #[source]
        source: StageError,
    },
    #[error("a stage stopped unexpectedly")]
    Panicked(#[source] JoinError),
    #[error("the event bus failed")]
    Bus(#[from] BusFailure),
    #[error("the stages did not stop within {STOP_TIMEOUT:?}")]
    StopTimeout,
}

/// The error with which a stage exited.
pub type StageError = Box<dyn std::error::Error + Send + Sync>;

// === impl Supervisor ===

impl Supervisor {
    pub fn spawn(&mut self, stage: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(async move {
            task.await;
            (stage, Ok(()))
        });
    }

    pub fn spawn_fallible<E: Into<StageError>>(
        &mut self,
        stage: &'static str,
        task: impl Future<Output = Result<(), E>> + Send + 'static,
    ) {
        self.tasks.spawn(async move { (stage, task.await.map_err(Into::into)) });
    }

    /// Waits until a task exits, which is an error before shutdown. Cancel safe.
    pub async fn wait_for_exit(&mut self) -> IterationError {
        match self.tasks.join_next().await {
            Some(Ok((stage, Ok(())))) => IterationError::UnexpectedExit { stage },
            Some(Ok((stage, Err(source)))) => IterationError::Failed { stage, source },
            Some(Err(error)) => IterationError::Panicked(error),
            None => std::future::pending().await,
        }
    }

    /// Waits for all tasks to exit after they have been signalled to stop.
    pub async fn join(mut self) -> Result<(), IterationError> {
        let all = async {
            while let Some(exit) = self.tasks.join_next().await {
                match exit {
                    Ok((_, Ok(()))) => {}
                    Ok((stage, Err(source))) => return Err(IterationError::Failed { stage, source }),
                    Err(error) => return Err(IterationError::Panicked(error)),
                }
            }
            Ok(())
        };
        tokio::time::timeout(STOP_TIMEOUT, all)
            .await
            .unwrap_or(Err(IterationError::StopTimeout))
    }
}
