//! The flags that name the store from which a command restores.

use clap::Args;
use quipu_base::config::remote::REMOTE_URL;
use quipu_base::config::{ConfigError, Settings};
use quipu_protocol::ids::TopicId;
use quipu_storage::remote::owner;
use quipu_storage::remote::store::RemoteError;

use crate::remote_storage::error::StoreError;
use crate::remote_storage::{Bucket, Use};

// No doc comment: clap would show it as the description of each command.
#[derive(Args, Debug)]
pub(super) struct SourceFlags {
    /// The quipu.remote.storage.url of the cluster that had the records
    #[arg(long, value_name = "URL")]
    pub(super) from: String,

    /// A setting of the store, such as quipu.remote.s3.endpoint=http://minio:9000
    #[arg(long, value_name = "NAME=VALUE")]
    pub(super) set: Vec<String>,
}

/// The reason why the store cannot be opened.
#[derive(Debug, thiserror::Error)]
pub(super) enum SourceError {
    #[error("--set takes NAME=VALUE, with a name that begins with quipu.remote.")]
    NotOfStore,
    #[error(transparent)]
    Setting(#[from] ConfigError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("nothing was restored: {0}")]
    Unreadable(#[from] RemoteError),
}

/// A text is no topic id.
#[derive(Debug, thiserror::Error)]
#[error("a topic id has 22 characters, as `quipu topic describe` shows it")]
pub(super) struct NoTopicId;

impl SourceFlags {
    /// Opens the store. A wrong endpoint is reported at once, and later failures are tried again.
    pub(super) fn open(&self) -> Result<Bucket, SourceError> {
        let settings = self.settings()?;
        let open = |usage| Bucket::open(&settings, usage).map(|it| it.expect("it has a URL"));

        owner::current(&open(Use::Probe)?)?;
        Ok(open(Use::Restore)?)
    }

    fn settings(&self) -> Result<Settings, SourceError> {
        let mut settings = Settings::new();
        for pair in &self.set {
            let pair = pair.split_once('=').filter(|(name, _)| name.starts_with("quipu.remote."));
            let (name, value) = pair.ok_or(SourceError::NotOfStore)?;
            settings.set(name, value)?;
        }

        settings.set(REMOTE_URL, &self.from)?;
        Ok(settings)
    }
}

pub(super) fn topic_id(text: &str) -> Result<TopicId, NoTopicId> {
    TopicId::parse(text).ok_or(NoTopicId)
}
