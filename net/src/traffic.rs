//! Reports the counters of this broker as the config `quipu.traffic`.

use quipu_base::status::TRAFFIC;
use quipu_protocol::wire::ApiKey;
use quipu_protocol::wire::messages::describe_configs::DescribeConfigsResponse;
use quipu_transport::traffic::Traffic;

use crate::stats::Stats;

/// Fills in the value of `quipu.traffic`, if the machine has put that config into a response.
pub(crate) fn fill_in(stats: &Stats, response: &mut DescribeConfigsResponse) {
    let configs = response.results.iter_mut().flat_map(|result| &mut result.configs);
    for config in configs.filter(|config| config.name == TRAFFIC) {
        let counts = stats.counts();
        let traffic = Traffic {
            bytes_in: counts.bytes_in,
            bytes_out: counts.bytes_out,
            produce: stats.by_api.durations_of(ApiKey::Produce),
        };

        config.value = Some(traffic.to_string());
    }
}
