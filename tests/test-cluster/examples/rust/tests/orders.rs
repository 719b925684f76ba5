//! A client without idempotence writes a record twice when an answer is lost.

use quipu_test::{Cluster, Fault, Requests};
use rskafka::client::ClientBuilder;
use rskafka::client::partition::{Compression, UnknownTopicHandling};
use rskafka::record::Record;

#[tokio::test]
async fn lost_answer_doubles_an_order() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = Cluster::with_brokers(3).topic("orders", 1).start()?;
    let brokers = cluster.bootstrap().split(',').map(String::from).collect();
    let client = ClientBuilder::new(brokers).build().await?;
    let orders = client.partition_client("orders", 0, UnknownTopicHandling::Error).await?;

    cluster.fault(Fault::LoseAnswer(Requests::default()))?;
    let order = Record {
        key: Some("order-1".into()),
        value: None,
        headers: Default::default(),
        timestamp: Default::default(),
    };
    orders.produce(vec![order], Compression::NoCompression).await?;

    let findings = cluster.audit("orders", &["--id-key"]).unwrap_err().to_string();
    assert!(findings.contains(r#""order-1" 2 times"#), "{findings}");
    Ok(())
}
