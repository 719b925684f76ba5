//! The topics in which coordinators store their state.

use super::Rig;
use super::txn_requests::find;
use crate::wire::messages::find_coordinator::FindCoordinatorRequest;

#[test]
fn small_segments_of_coordinators_are_allowed() {
    for bytes in [500_000, 2_000_000] {
        let bytes_text = bytes.to_string();
        let mut rig = Rig::new(&[
            ("offsets.topic.segment.bytes", &bytes_text),
            ("transaction.state.log.segment.bytes", &bytes_text),
        ]);
        rig.ask(FindCoordinatorRequest {
            coordinator_keys: vec!["g".into()],
            ..Default::default()
        });
        rig.ask(find("x"));
        for topic in ["__consumer_offsets", "__transaction_state"] {
            let config = rig.broker.parts.metadata.topic_config(rig.log(topic, 0).topic);
            assert_eq!(config.segment_bytes, bytes, "{topic}");
        }
    }
}
