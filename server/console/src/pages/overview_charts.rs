//! The charts of the overview.

use crate::cluster::activity::Refusal;
use crate::view::card::{Card, columns};
use crate::view::chart::chart;
use crate::view::html::Html;
use crate::view::message::empty;
use crate::view::text::rounded;
use crate::visit::Visit;

pub(super) async fn charts(visit: &Visit<'_>) -> Html {
    let refusal = visit.cluster.activity().await.and_then(|activity| activity.ok()?.refusal);
    let samples = visit.cluster.samples.borrow();
    let of_quipu = |chart: Html| refusal.map_or(chart, missing);

    let records = chart(&[("written", &samples.records)], per_second, visit.zone);
    let traffic = [("in", &samples.bytes_in), ("out", &samples.bytes_out)];
    let latency = [("median", &samples.median_ms), ("p99", &samples.p99_ms)];

    columns([
        Card::new("Records", records).html(),
        Card::new("Client traffic", of_quipu(chart(&traffic, bytes_per_second, visit.zone))).html(),
        Card::new("Produce latency", of_quipu(chart(&latency, milliseconds, visit.zone)))
            .note("in the brokers")
            .html(),
    ])
}

/// Says why the history or the traffic of the brokers is not shown.
pub(super) fn missing(refusal: Refusal) -> Html {
    match refusal {
        Refusal::NotQuipu => empty(
            "This needs Quipu",
            "These brokers do not report it to clients: they are Apache Kafka or another broker.",
        ),
        Refusal::Denied => {
            empty("Not allowed", "This user needs an ACL for DescribeConfigs on the cluster.")
        }
    }
}

fn per_second(records: f64) -> String {
    format!("{}/s", rounded(records))
}

fn bytes_per_second(bytes: f64) -> String {
    match bytes {
        1e9.. => format!("{} GB/s", rounded(bytes / 1e9)),
        1e6.. => format!("{} MB/s", rounded(bytes / 1e6)),
        _ => format!("{} kB/s", rounded(bytes / 1e3)),
    }
}

fn milliseconds(ms: f64) -> String {
    match ms {
        1e3.. => format!("{} s", rounded(ms / 1e3)),
        _ => format!("{} ms", rounded(ms)),
    }
}
