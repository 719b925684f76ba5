//! ListConfigResources: what has configs (KIP-1142). Version 0 was ListClientMetricsResources
//! (KIP-1000).

use crate::wire::error::ErrorCode;
use crate::wire::table::messages;

messages! {
    /// Asks for the resources of these types; of all without any.
    struct ListConfigResourcesRequest {
        resource_types: Vec<i8>, 1..;
    }

    /// The resources.
    struct ListConfigResourcesResponse {
        throttle_time_ms: i32, 0..;
        error_code: ErrorCode, 0..;
        config_resources: Vec<ConfigResource>, 0..;
    }

    /// Part of [`ListConfigResourcesResponse`].
    struct ConfigResource {
        resource_name: String, 0..;
        resource_type: i8, 1.., default 16 => ignorable;
    }
}
