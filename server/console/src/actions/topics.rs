//! Creates, changes and deletes topics.

use std::time::Duration;

use quipu_admin::configs::{ConfigChanges, Mode, ResourceKind, describe_one};
use quipu_admin::topics::{self, NewTopic};
use tokio::time::{sleep, timeout};

use crate::actions::outcome::{Submitted, done};
use crate::cluster::offsets::{self, Logs, MAX_MEASURED};
use crate::error::ConsoleError;
use crate::view::form::{Field, Form};
use crate::view::link::{Link, topic_url};
use crate::view::text::{counted, shown};
use crate::visit::Visit;

/// The longest wait until the broker that the pages ask knows a new topic, and the pause between tries.
const APPEAR_TIMEOUT: Duration = Duration::from_secs(3);
const APPEAR_PAUSE: Duration = Duration::from_millis(50);

pub(super) async fn create_form(_: &Visit<'_>) -> Result<Form, ConsoleError> {
    const DEFAULT: &str = "Leave it empty for the default of the brokers.";

    Ok(Form::new("Create a topic".into(), Some(Link::new("Topics", "topics".into())), "Create")
        .fields([
            Field::text("name", "Name").help("Letters, digits, dots, underscores and dashes."),
            Field::text("partitions", "Partitions").help(DEFAULT),
            Field::text("replicas", "Replication factor").help(DEFAULT),
            Field::lines("configs", "Configs")
                .help("One on each line, such as retention.ms=86400000."),
        ]))
}

pub(super) async fn create(visit: &Visit<'_>) -> Submitted {
    let params = visit.params;
    let name = params.required("name")?;
    let config = |line: &str| {
        let wrong =
            || ConsoleError::invalid("configs", format!("'{}' is not NAME=VALUE.", shown(line)));
        let (name, value) = line.split_once('=').ok_or_else(wrong)?;
        Ok((name.trim().to_owned(), value.trim().to_owned()))
    };

    let lines = params.text("configs").lines().filter(|line| !line.trim().is_empty());
    let new = NewTopic {
        name: name.to_owned(),
        partitions: params.number("partitions")?,
        replication_factor: params.number("replicas")?,
        configs: lines.map(config).collect::<Result<_, ConsoleError>>()?,
        ..NewTopic::default()
    };
    let client = &visit.cluster.client;
    topics::create(&client.for_change().await, new).await?;

    let appeared = timeout(APPEAR_TIMEOUT, async {
        while client.topic(name).await.is_err() {
            sleep(APPEAR_PAUSE).await;
        }
    });
    let to = if appeared.await.is_ok() { topic_url(name) } else { "topics".into() };
    done(to, format!("Created topic {name}."))
}

pub(super) async fn config_form(visit: &Visit<'_>) -> Result<Form, ConsoleError> {
    let topic = visit.params.name("topic")?;
    let config = visit.params.name("config")?;

    let all = describe_one(&visit.cluster.client.quick, ResourceKind::Topic, topic).await;
    let current = all.into_iter().flatten().find(|it| it.name == config).and_then(|it| it.value);
    let form = Form::new(format!("Change {}", shown(config)), Some(Link::topic(topic)), "Save")
        .fields([
            Field::text("value", "Value").with_default(&current.unwrap_or_default()),
            Field::checkbox("default", "Use the default of the brokers instead"),
        ]);

    if config.contains("retention.") || config == "cleanup.policy" {
        let text =
            format!("This config decides which records of {} are deleted for good.", shown(topic));
        return Ok(form.intro(&text).confirmed_by(topic));
    }
    Ok(form)
}

pub(super) async fn set_config(visit: &Visit<'_>) -> Submitted {
    let topic = visit.params.name("topic")?;
    let config = visit.params.name("config")?.to_owned();
    let value = visit.params.text("value");

    let mut changes = ConfigChanges::default();
    let notice = if visit.params.posted("default").is_some() {
        changes.delete.push(config.clone());
        format!("`{config}` has its default again.")
    } else {
        changes.set.push((config.clone(), value.to_owned()));
        format!("Set `{config}={value}`.")
    };

    topics::alter(&visit.cluster.client.for_change().await, topic, &changes, None, Mode::Apply)
        .await?;
    done(topic_url(topic), notice)
}

pub(super) async fn partitions_form(visit: &Visit<'_>) -> Result<Form, ConsoleError> {
    let topic = visit.params.name("topic")?;
    let known = visit.cluster.client.topic(topic).await.ok();
    let now = known.map(|it| format!("It has {} now.", counted(it.partitions.len(), "partition")));

    Ok(Form::new("Add partitions".into(), Some(Link::topic(topic)), "Add partitions")
        .intro(
            "Partitions cannot be removed again. Keys then go to other partitions, so the order of a \
             key's old and new records is lost.",
        )
        .fields([Field::text("partitions", "New number of partitions").help(&now.unwrap_or_default())]))
}

pub(super) async fn add_partitions(visit: &Visit<'_>) -> Submitted {
    let topic = visit.params.name("topic")?;
    let count: i32 = visit.params.required_number("partitions")?;

    let connection = visit.cluster.client.for_change().await;
    topics::alter(&connection, topic, &ConfigChanges::default(), Some(count), Mode::Apply).await?;
    done(topic_url(topic), format!("The topic has {} now.", counted(count, "partition")))
}

pub(super) async fn delete_form(visit: &Visit<'_>) -> Result<Form, ConsoleError> {
    let name = visit.params.name("topic")?;
    let client = &visit.cluster.client;
    let topic = client.topic(name).await?;

    let placed =
        offsets::at_leaders(&topic, &topic.partitions[..topic.partitions.len().min(MAX_MEASURED)]);
    let logs = Logs::measure(&client.quick, &placed).await;
    let records = offsets::of_all(&topic, |partition| logs.records(partition));
    let records =
        records.map(|each| counted(each.into_iter().fold(0, i64::saturating_add), "record"));

    let mut text = format!(
        "This deletes topic {name} for good, with {} in {}, and the offsets that groups have in it.",
        records.unwrap_or("all records".into()),
        counted(topic.partitions.len(), "partition")
    );
    if topic.is_internal {
        text += " It is internal: the cluster keeps the state of all groups or transactions in it.";
    }

    let title = format!("Delete topic {}", shown(name));
    Ok(Form::new(title, Some(Link::topic(name)), "Delete topic").intro(&text).confirmed_by(name))
}

pub(super) async fn delete(visit: &Visit<'_>) -> Submitted {
    let name = visit.params.name("topic")?;
    let connection = visit.cluster.client.for_change().await;

    topics::delete(&connection, &[name.to_owned()]).await?.into_result()?;
    done("topics", format!("Deleted topic {name}."))
}
