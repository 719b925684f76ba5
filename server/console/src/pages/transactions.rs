//! The transactions that are open, and those that hang.

use std::time::Duration;

use futures::future::join_all;
use quipu_admin::error::AdminError;
use quipu_admin::hanging_transactions::{Found, OpenTransaction};
use quipu_admin::moment;
use quipu_admin::transactions::{self, OPEN, TransactionFilter};
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::messages::describe_transactions::TransactionState;

use crate::error::ConsoleError;
use crate::view::card::Card;
use crate::view::html::Html;
use crate::view::link::Link;
use crate::view::message::{Tone, banner, empty, failed, loading};
use crate::view::page::Page;
use crate::view::table::{Cell, Pager};
use crate::view::text::{counted, duration};
use crate::visit::Visit;

const ROWS: usize = 25;

pub(super) async fn show(visit: &Visit<'_>) -> Result<Page, ConsoleError> {
    let (open, hanging) = tokio::join!(open(visit), hanging(visit));

    let mut page = Page::live("Transactions", Duration::from_secs(3));
    page.subtitle =
        "Consumers with read_committed wait at the first record of an open transaction.".into();
    page.add(open.unwrap_or_else(|error| Card::new("Open", failed(&error)).html()));
    page.add(hanging);
    Ok(page)
}

async fn open(visit: &Visit<'_>) -> Result<Html, ConsoleError> {
    let client = &visit.cluster.client;
    let filter =
        TransactionFilter { states: OPEN.map(str::to_owned).to_vec(), ..Default::default() };
    let listed = transactions::list(&client.admin, filter).await?;

    let pager = Pager::sorting(visit.params, "transactions", "page", listed.values.len(), ROWS);
    let ids = pager.of(&listed.values).iter().map(|(_, listed)| listed.transactional_id.as_str());
    let states = join_all(ids.clone().map(|id| transactions::describe(&client.quick, id))).await;

    let rows = ids.zip(&states).map(|(id, state)| match state {
        Ok(state) => open_row(visit, state),
        Err(error) => vec![Cell::text(id), Cell::muted(&error.to_string())],
    });
    let columns =
        ["Transactional id", "State", "#Producer id", "#Open for", "#Timeout", "Partitions", ""];
    let body = match listed.values.is_empty() {
        true => empty("No transaction is open", "Those that this user may describe appear here."),
        false => pager.table(&columns, rows),
    };

    let failures: Vec<String> = listed.failures.iter().take(5).map(AdminError::to_string).collect();
    let missing =
        (!failures.is_empty()).then(|| banner(Tone::Warn, "Some may be missing", &failures));
    Ok(Html::join([missing.unwrap_or_default(), Card::new("Open", body).html()]))
}

fn open_row(visit: &Visit<'_>, state: &TransactionState) -> Vec<Cell> {
    let id = &state.transactional_id;
    let milliseconds = |ms: i64| duration(Duration::from_millis(ms.max(0) as u64));
    let start = Some(state.transaction_start_time_ms).filter(|start| *start >= 0);

    let mut partitions: Vec<(String, i32)> =
        transactions::partitions(state).map(|(topic, number)| (topic.to_owned(), number)).collect();
    partitions.sort();

    let abort = visit.change("Abort", "abort-transaction", &[("id", id)]).map(Link::danger);
    vec![
        Cell::text(id),
        Cell::badge(Tone::Warn, &state.transaction_state),
        Cell::figure(Some(state.producer_id)),
        Cell::figure(start.map(|start| milliseconds(moment::now().0 - start))),
        Cell::Text(milliseconds(state.transaction_timeout_ms.into())),
        Cell::text(&quipu_base::text::named(&partitions)),
        Cell::actions([abort]),
    ]
}

async fn hanging(visit: &Visit<'_>) -> Html {
    let card = match visit.cluster.hanging().await {
        None => Card::new("Hanging", loading("Asking the leaders of all partitions…")),
        Some(Err(error)) => Card::new("Hanging", failed(&error)),
        Some(Ok(found)) => Card::new("Hanging", hanging_list(visit, &found)).note(format!(
            "open in a partition, and unknown to the coordinators · {} examined {} ago",
            counted(found.examined, "partition"),
            duration(found.age())
        )),
    };

    card.html()
}

fn hanging_list(visit: &Visit<'_>, found: &Found) -> Html {
    if found.transactions.is_empty() {
        return empty(
            "No transaction hangs",
            "Only partitions that this user may read are examined.",
        );
    }

    let row = |open: &OpenTransaction| {
        let producer = &open.producer;
        let partition = open.partition.partition.to_string();
        let offset = producer.current_txn_start_offset.to_string();
        let this =
            [("topic", &*open.partition.topic), ("partition", &partition), ("offset", &offset)];
        let abort = visit.change("Abort", "abort-hanging", &this).map(Link::danger);

        vec![
            Cell::Link(Link::topic(&open.partition.topic)),
            Cell::Text(partition),
            Cell::Text(offset),
            Cell::figure(Some(producer.producer_id)),
            Cell::Text(format!(
                "{} {}",
                visit.zone.recent(Timestamp(producer.last_timestamp)),
                visit.zone
            )),
            Cell::actions([abort]),
        ]
    };

    let pager =
        Pager::sorting(visit.params, "transactions", "hanging", found.transactions.len(), ROWS);
    let columns = ["Topic", "#Partition", "#First offset", "#Producer id", "Last record", ""];
    pager.table(&columns, pager.of(&found.transactions).iter().map(row))
}
