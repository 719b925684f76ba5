//! `quipu cluster unregister`: removes the registration of a broker that is gone for good.

use clap::Args;
use quipu_admin::brokers::{self, Unregistered};
use quipu_base::text::counted;
use serde_json::json;

use crate::error::CommandError;
use crate::remote::{Format, Remote, put};

/// Flags of `quipu cluster unregister`.
#[derive(Args, Debug)]
#[command(
    after_help = "For a broker that will not come back; `quipu cluster decommission ID` does all steps. \
                  Stop it first: when it starts again, it \
                  registers again. Move its replicas away with `quipu cluster reassign --from \
                  ID`: a broker that alone has all records of a partition is not unregistered. \
                  Also remove its vote, if it has one, with `quipu cluster remove-voter ID`."
)]
pub(crate) struct UnregisterArgs {
    /// The id of the broker
    #[arg(
        value_name = "ID",
        required_unless_present = "id",
        value_parser = clap::value_parser!(i32).range(0..)
    )]
    broker: Option<i32>,
    /// The same as ID, with the same flag as in kafka-cluster
    #[arg(
        short,
        long,
        value_name = "ID",
        conflicts_with = "broker",
        value_parser = clap::value_parser!(i32).range(0..)
    )]
    id: Option<i32>,
    #[command(flatten)]
    remote: Remote,
}

pub(crate) async fn unregister(args: UnregisterArgs) -> Result<(), CommandError> {
    let broker_id = args.broker.or(args.id).expect("one of both is required");
    let cluster = args.remote.reach().await?;
    let Unregistered { replicas_left: left, note } =
        brokers::unregister(&cluster, broker_id).await?;

    if args.remote.format == Format::Json {
        put(json!({"unregistered": broker_id, "replicas_left": left, "note": note}));
        return Ok(());
    }

    put(format!("broker {broker_id} is unregistered"));
    if left > 0 {
        eprintln!(
            "note: replicas of {} are still assigned to broker {broker_id}; `quipu cluster \
             reassign --from {broker_id}` gives them to other brokers",
            counted(left, "partition")
        );
    }

    if let Some(note) = note {
        eprintln!("note: {note}");
    }
    Ok(())
}
