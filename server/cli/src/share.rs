//! `quipu consume --share`: a worker of a queue. It accepts each record once that is written to
//! standard output.

use std::collections::BTreeSet;
use std::io::Write;
use std::time::Duration;

use quipu_admin::connection::Connection;
use quipu_admin::error::{AdminError, BrokerError};
use quipu_admin::share_groups::{set_share_offsets, share_offsets};
use quipu_admin::topics::topic_of;
use quipu_client::share::{Acknowledgement, Delivery, ShareConsumer, has_finished};
use quipu_client::{Target, TopicPartition};
use quipu_protocol::ids::TopicId;
use quipu_protocol::time::Instant;
use quipu_protocol::wire::{ErrorCode, Request};

use crate::entropy::entropy;
use crate::error::CommandError;
use crate::output_format::OutputFormat;
use crate::remote::unwritten;
use crate::schema::decoding::Decoding;
use crate::signals::Signals;
use crate::stdout_closed::unread;
use crate::table::printable;
use crate::warning::warn;
use crate::warning::without_effect;

/// The most records that a worker holds.
const MAX_RECORDS: u64 = 500;
/// How long a request may take, so that a silent broker does not hold up the others.
const PATIENCE: Duration = Duration::from_secs(10);

/// What a worker reads and writes, and when it stops.
pub(crate) struct Worker {
    pub(crate) cluster: Connection,
    pub(crate) group: String,
    pub(crate) topic: String,
    pub(crate) output_format: OutputFormat,
    pub(crate) count: u64,
    pub(crate) exit_at_end: bool,
    /// True if the user has asked for the beginning or the end.
    pub(crate) has_start_flag: bool,
}

impl Worker {
    /// Works until there is a reason to stop. A group that is new to the topic begins at its start
    /// if `from_beginning`.
    pub(crate) async fn run(
        self,
        from_beginning: bool,
        decoding: Option<Decoding>,
    ) -> Result<(), CommandError> {
        let metadata = self.cluster.metadata(Some(std::slice::from_ref(&self.topic))).await?;
        let partitions = &topic_of(&metadata, &self.topic)?.partitions;
        let offsets = share_offsets(&self.cluster, &self.group).await?;
        let is_new = offsets.iter().all(|known| known.topic_name != self.topic);
        if self.has_start_flag && !is_new {
            let reason = "the group resumes where it was; `quipu group reset-offsets` moves it";
            without_effect("--from", reason);
        }

        if from_beginning && is_new {
            let starts = partitions
                .iter()
                .map(|part| (TopicPartition::new(self.topic.as_str(), part.partition_index), 0));

            match set_share_offsets(&self.cluster, &self.group, starts.collect()).await {
                Err(AdminError::Refused(BrokerError {
                    code: ErrorCode::NON_EMPTY_GROUP, ..
                })) => {
                    eprintln!(
                        "note: group {} has members, so its start is not moved",
                        printable(&self.group)
                    )
                }
                // The first heartbeat tells what kind of group it is.
                Err(AdminError::Refused(BrokerError {
                    code: ErrorCode::GROUP_ID_NOT_FOUND,
                    ..
                })) => {}
                other => other?,
            }
        }

        let id = TopicId(entropy()?).to_string();
        let mut member = ShareConsumer::new(self.group.clone(), id, vec![self.topic.clone()]);
        let ended = self.work(&mut member, decoding).await;

        while let Some((target, request)) = member.next_farewell() {
            if self.exchange(&mut member, Instant::default(), target, request).await.is_err() {
                break;
            }
        }

        ended
    }

    async fn work(
        &self,
        member: &mut ShareConsumer,
        mut decoding: Option<Decoding>,
    ) -> Result<(), CommandError> {
        // A request is not interrupted: the records in its response would count as delivered.
        let mut signals = Signals::listen()?;
        let stop = tokio::spawn(async move {
            tokio::select! { biased; _ = signals.next() => {}, () = unread() => {} }
        });
        let began = std::time::Instant::now();
        let mut written = 0;
        let mut said = BTreeSet::new();

        while written < self.count && !stop.is_finished() {
            let now = Instant::default() + began.elapsed();
            let Some((target, request)) =
                member.next_request(now, (self.count - written).min(MAX_RECORDS) as i32)
            else {
                tokio::time::sleep(Duration::from_millis(50)).await;
                continue;
            };

            let is_fetch = matches!(request, Request::ShareFetch(_));
            let mut out = Vec::new();
            let held = self.exchange(member, now, target, request).await?;
            if let Some(why) = member.unreadable.take().filter(|why| said.insert(why.to_string())) {
                warn(format_args!("{why}; trying again. `quipu cluster health` may tell why"));
            }

            for one in &held {
                let mut fetched = one.fetched.clone();
                if let Some(decoding) = &mut decoding {
                    decoding.decode(&one.partition, &mut fetched).await?;
                }

                written += 1;
                self.output_format.write(&mut out, &one.partition, &fetched, written);
            }

            if let Err(error) =
                std::io::stdout().write_all(&out).and_then(|()| std::io::stdout().flush())
            {
                return unwritten(error).map_or(Ok(()), Err);
            }

            held.iter().for_each(|one| member.acknowledge(one, Acknowledgement::Accept));
            if self.exit_at_end
                && is_fetch
                && held.is_empty()
                && has_finished(&share_offsets(&self.cluster, &self.group).await?, &self.topic)
            {
                break;
            }
        }

        Ok(())
    }

    async fn exchange(
        &self,
        member: &mut ShareConsumer,
        now: Instant,
        target: Target,
        request: Request,
    ) -> Result<Vec<Delivery>, CommandError> {
        let held = member.answered(now, self.cluster.kafka.call(target, request, PATIENCE).await);
        if std::mem::take(&mut member.has_lost_acknowledgements) {
            eprintln!(
                "note: some records were written but not acknowledged; they may be delivered again"
            );
        }
        held.map_err(|cause| CommandError::ShareGroup { group: self.group.to_string(), cause })
    }
}
