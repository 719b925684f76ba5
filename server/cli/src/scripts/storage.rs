//! `kafka-storage`: the steps that start-up scripts take before `kafka-server-start`.

use std::path::PathBuf;

use clap::Subcommand;
use quipu_protocol::ids::base64;

use crate::entropy::{EntropyError, entropy};
use crate::error::CommandError;
use crate::local_broker::LocalBroker;
use crate::remote::put;
use crate::settings;

/// Prepare the start of a broker
#[derive(Debug, Subcommand)]
pub(super) enum Storage {
    /// Show a new random id
    RandomUuid,
    /// Check that the config file can be read; Quipu needs no formatting
    Format {
        /// The server.properties
        #[arg(short, long, value_name = "FILE")]
        config: PathBuf,
        /// A first user: `SCRAM-SHA-256=[name=admin,password=secret]`
        #[arg(short = 'S', long, value_name = "USER")]
        add_scram: Vec<String>,
        /// Not stored
        #[arg(short = 't', long, value_name = "ID", allow_hyphen_values = true)]
        cluster_id: Option<String>,
        /// No effect: existing files are never touched
        #[arg(short = 'g', long = "ignore-formatted")]
        _ignore_formatted: bool,
        /// No effect: a broker without a list of voters is the only voter
        #[arg(short = 's', long = "standalone")]
        _standalone: bool,
    },
}

impl Storage {
    pub(super) fn run(self, broker: &dyn LocalBroker) -> Result<(), CommandError> {
        match self {
            Storage::RandomUuid => put(random_uuid()?),
            Storage::Format { config, cluster_id, add_scram, .. } => {
                let mut given = settings::from_file(&config)?;
                if !add_scram.is_empty() {
                    given.retain(|given| {
                        given.name.starts_with("log.dir") || settings::is_declaration(&given.name)
                    });
                    let given = settings::resolve_here(given)?;
                    let settings = settings::merge(&[given]).map_err(CommandError::all)?;

                    broker.store_users(&settings, &add_scram).map_err(CommandError::Local)?;
                }

                put(
                    "Quipu needs no formatting: it prepares its data directory at the first start.",
                );

                if let Some(id) = cluster_id {
                    eprintln!(
                        "note: the cluster id {id} is not stored; the cluster gets its id at its \
                         first start"
                    );
                }
            }
        }

        Ok(())
    }
}

/// Returns an id that does not begin with a dash, so that it is not taken for a flag.
fn random_uuid() -> Result<String, EntropyError> {
    loop {
        let id = base64::encode16(&entropy()?);
        if !id.starts_with('-') {
            return Ok(id);
        }
    }
}
