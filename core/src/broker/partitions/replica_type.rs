//! A replica on this broker, with the requests that wait at it.

use crate::broker::waiting::delayed_answers::AnswerPart;
use crate::broker::waiting::fetch_id::FetchId;
use crate::replica::Partition;

/// A partition on this broker. Parts of answers wait for it, and fetches are parked at it.
pub(crate) type Replica = Partition<AnswerPart, FetchId>;
