//! The records of a topic: by offset or time, with a search, or live.

use askama::Template;
use bytes::Bytes;
use quipu_admin::records::TransactionState;
use quipu_protocol::record::RecordHeader;

use crate::error::ConsoleError;
use crate::formats::decoder::{Decoded, FORMATS, Format};
use crate::records::cursor::{self, Cursor, MAX_PARTITIONS};
use crate::records::dead_letters;
use crate::records::partition_scan::Stored;
use crate::records::request::{self, STARTS};
use crate::records::scan::Scanned;
use crate::records::search::{PARTS, is_search};
use crate::view::card::Card;
use crate::view::form::{Field, filter};
use crate::view::html::Html;
use crate::view::link::{Link, record_url};
use crate::view::message::{Tone, banner, empty};
use crate::view::page::Page;
use crate::view::text::{count, counted, some_of, visible};
use crate::view::zone::Zone;
use crate::visit::Visit;

/// The most bytes of a key, a value, the headers and a problem in a row.
const KEY_BYTES: usize = 80;
const VALUE_BYTES: usize = 300;
const HEADER_BYTES: usize = 100;
const PROBLEM_BYTES: usize = 160;
/// The most partitions whose offsets are listed.
const LISTED_PARTITIONS: usize = 4;

#[derive(Template)]
#[template(path = "records.html")]
struct Records {
    zone: Zone,
    rows: Vec<Row>,
    empty: Html,
    coverage: String,
    /// The URL of the next page.
    next: Option<String>,
    /// Whether the browser goes on to the next page by itself.
    continues: bool,
    /// The URL of the records that arrive after these.
    follow: Option<String>,
    /// Whether a live view leaves out records below these.
    has_gap: bool,
}

struct Row {
    partition: i32,
    offset: i64,
    href: String,
    time: String,
    key: Option<String>,
    /// How the key was decoded, unless it is shown as it is.
    key_decoder: Option<String>,
    value: Option<String>,
    is_marker: bool,
    state: Option<(Tone, &'static str)>,
    /// The decoder and the headers.
    about: String,
    problem: Option<String>,
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Page, ConsoleError> {
    let params = visit.params;
    let name = params.name("topic")?;
    let topic = visit.cluster.client.topic(name).await?;
    let read =
        async { Ok((params.choice("format", &FORMATS)?, request::page(visit, &topic).await?)) };
    let read: Result<(Format, Scanned), ConsoleError> = read.await;

    let mut page = Page::new("Records");
    page.parent = Some(Link::topic(name));
    page.links = links(visit, name);
    page.add(filter("records", &fields(name), params, read.as_ref().err()));
    if topic.partitions.len() > MAX_PARTITIONS && params.text("partition").is_empty() {
        page.subtitle = format!(
            "Only the first {MAX_PARTITIONS} of {} partitions. Enter a range such as 200-249 for others.",
            count(topic.partitions.len())
        );
    }

    match read {
        Ok((format, scanned)) => add_records(visit, &mut page, name, format, &scanned).await,
        Err(error) => page.fail(&error),
    }
    Ok(page)
}

fn fields(topic: &str) -> [Field; 8] {
    [
        Field::hidden("topic", topic),
        Field::text("partition", "Partition"),
        Field::choice("start", "Start", &STARTS),
        Field::text("at", "Offset or time"),
        Field::text("search", "Search"),
        Field::choice("in", "In", &PARTS),
        Field::text("filter", "Filter").example(r#"status = "failed""#),
        Field::choice("format", "Format", &FORMATS),
    ]
}

fn is_following(visit: &Visit<'_>) -> bool {
    !visit.params.text("follow").is_empty()
}

fn links(visit: &Visit<'_>, topic: &str) -> Vec<Link> {
    let (text, follow) =
        if is_following(visit) { ("Stop following", "") } else { ("Follow live", "on") };
    let from_newest = [
        ("follow", follow),
        ("start", ""),
        ("at", ""),
        ("cursor", ""),
        ("searched", ""),
        ("skipped", ""),
    ];

    let follow = Link::new(text, visit.params.url_with("records", &from_newest));
    let produce = visit.change("Produce", "produce", &[("topic", topic)]).map(Link::primary);
    [Some(follow), produce].into_iter().flatten().collect()
}

async fn add_records(
    visit: &Visit<'_>,
    page: &mut Page,
    topic: &str,
    format: Format,
    scanned: &Scanned,
) {
    let params = visit.params;
    if format == Format::Auto {
        visit.decoder.load_schemas(scanned.records.iter().map(|it| &it.record)).await;
    }

    let mut problems = scanned.problems[..scanned.problems.len().min(LISTED_PARTITIONS)].to_vec();
    if scanned.undecoded > 0 {
        let undecoded = count(scanned.undecoded);
        problems.push(format!(
            "{undecoded} keys or values may have a schema, but were searched as bytes."
        ));
    }
    if scanned.without_fields > 0 {
        let records = counted(scanned.without_fields, "record");
        problems.push(format!(
            "The filter has found no fields in {records}: that needs JSON or a schema."
        ));
    }
    if let Some(why) = &scanned.unseen_field {
        problems.push(format!("Check the filter: {why}."));
    }
    if !params.text("skipped").is_empty() {
        problems.push("An earlier page has named batches that it has skipped.".into());
    }
    if !problems.is_empty() {
        page.add(banner(Tone::Warn, "Not everything could be read", &problems));
    }

    let is_search = is_search(params);
    let is_live = is_following(visit);
    let searched =
        offsets_in(&scanned.covered).saturating_add(params.text("searched").parse().unwrap_or(0));
    let link = |route, cursor: &Cursor, searched: &str| {
        let skipped = if scanned.has_skipped && is_search && !is_live {
            "yes"
        } else {
            params.text("skipped")
        };
        params.url_with(
            route,
            &[("cursor", &cursor::write(cursor)), ("searched", searched), ("skipped", skipped)],
        )
    };

    let has_more = !scanned.rest.is_empty();
    let list = Records {
        zone: visit.zone,
        rows: scanned.records.iter().map(|stored| Row::of(visit, topic, stored, format)).collect(),
        empty: no_records(is_search, is_live, has_more),
        coverage: if is_live {
            "New records appear on top.".into()
        } else {
            coverage(scanned, searched)
        },
        next: (has_more && !is_live).then(|| link("records", &scanned.rest, &searched.to_string())),
        continues: is_search && scanned.records.is_empty() && scanned.problems.is_empty(),
        follow: is_live.then(|| link("records", &scanned.future, "")),
        has_gap: is_live
            && has_more
            && scanned.problems.is_empty()
            && !params.text("cursor").is_empty(),
    };

    let download = download_label(scanned).filter(|_| !is_live);
    let download = download
        .map(|label| Link::new(label, link("download", &cursor::of_records(&scanned.records), "")));
    let of_all = whole_search_links(visit, scanned).into_iter().flatten().filter(|_| !is_live);
    let title = if is_search { "Matches" } else { "Records" };
    page.add(Card::new(title, Html::of(&list)).links(download.into_iter().chain(of_all)).html());
}

/// Returns the links to what can be done with all matches, also those of other pages.
fn whole_search_links(visit: &Visit<'_>, scanned: &Scanned) -> [Option<Link>; 2] {
    let link = |text, route, part| {
        let changes = [("part", part), ("cursor", ""), ("searched", ""), ("skipped", "")];
        Link::new(text, visit.params.url_with(route, &changes))
    };
    let has_letters = scanned.records.iter().any(|it| dead_letters::origin(&it.record).is_some());
    let may_send = !visit.is_read_only && (has_letters || is_search(visit.params));

    let links = [
        Some(link("Export all, decoded", "download", "search")),
        may_send.then(|| link("Send all again", "send-all-again", "")),
    ];
    links.map(|link| link.filter(|_| !scanned.records.is_empty()))
}

fn download_label(scanned: &Scanned) -> Option<&'static str> {
    let mut states = scanned.records.iter().map(|it| it.state).filter(|state| !state.is_marker());
    if !states.clone().any(TransactionState::is_committed) {
        return None;
    }

    let is_whole = states.all(TransactionState::is_committed);
    Some(if is_whole { "Download these" } else { "Download the committed ones" })
}

fn no_records(is_search: bool, is_live: bool, has_more: bool) -> Html {
    match (is_search, has_more) {
        _ if is_live => empty("Waiting for records", "They appear here as they are written."),
        (true, true) => empty("No match so far", "The search has not reached the end yet."),
        (true, false) => empty("No match", "The search has reached the end."),
        (false, true) => empty("No records so far", "Continue to read on."),
        (false, false) => empty("No records", "There are none from this start on."),
    }
}

fn offsets_in(cursor: &Cursor) -> u64 {
    let ranges = cursor.values().filter(|range| range.end < i64::MAX);
    ranges.map(|range| range.end.abs_diff(range.start)).fold(0, u64::saturating_add)
}

fn coverage(scanned: &Scanned, searched: u64) -> String {
    let ranges = scanned.covered.iter().map(|(partition, offsets)| {
        format!("{}–{} of partition {partition}", offsets.start, offsets.end - 1)
    });
    let ranges: Vec<String> = ranges.collect();

    let total =
        format!("{} read, {} left.", counted(searched, "offset"), count(offsets_in(&scanned.rest)));
    if ranges.is_empty() {
        total
    } else {
        format!("{total} This page: {}.", some_of(&ranges, LISTED_PARTITIONS))
    }
}

/// Returns how a record's part in a transaction is marked.
pub(super) fn transaction_badge(state: TransactionState) -> Option<(Tone, &'static str)> {
    match state {
        TransactionState::None => None,
        TransactionState::Committed => Some((Tone::Good, "committed")),
        TransactionState::Aborted => Some((Tone::Bad, "aborted")),
        TransactionState::Pending => Some((Tone::Warn, "pending")),
        TransactionState::CommitMarker => Some((Tone::Neutral, "commit marker")),
        TransactionState::AbortMarker => Some((Tone::Neutral, "abort marker")),
    }
}

impl Row {
    fn of(visit: &Visit<'_>, topic: &str, stored: &Stored, format: Format) -> Row {
        let record = &stored.record;
        let is_marker = stored.state.is_marker();
        let decoded = (!is_marker).then(|| visit.decoder.decode_record(topic, record, format));
        let [key, value] = decoded.unwrap_or_default();

        let size = record.value.as_ref().map_or(0, Bytes::len) as i64;
        let decoder =
            value.iter().map(|it| format!("{} · {}", it.decoder, quipu_base::text::size(size)));
        let about: Vec<String> = decoder.chain(headers(&record.headers)).collect();
        let of_key = || Some(format!("key: {}", key.as_ref()?.problem.as_ref()?));
        let problem = value.as_ref().and_then(|it| it.problem.clone()).or_else(of_key);

        Row {
            partition: stored.partition,
            offset: record.offset.0,
            href: record_url(topic, stored.partition, record.offset.0),
            time: if record.timestamp.0 < 0 {
                "none".into()
            } else {
                visit.zone.date_and_time(record.timestamp)
            },
            problem: problem.map(|problem| visible(&problem, PROBLEM_BYTES, &[])),
            key: key.as_ref().map(|key| one_line(key, KEY_BYTES)),
            key_decoder: key
                .filter(|key| ![Format::Text, Format::Json].contains(&key.format))
                .map(|key| key.decoder),
            value: value.as_ref().map(|value| one_line(value, VALUE_BYTES)),
            is_marker,
            state: transaction_badge(stored.state),
            about: about.join(" · "),
        }
    }
}

/// Returns the beginning of a text. The browser shows line breaks as spaces.
fn one_line(decoded: &Decoded<'_>, limit_bytes: usize) -> String {
    let kept: &[char] = if decoded.format == Format::Text { &[] } else { &['\n', '\r', '\t'] };
    visible(&decoded.text, limit_bytes, kept)
}

fn headers(headers: &[RecordHeader]) -> Option<String> {
    let text = |bytes: &[u8]| {
        String::from_utf8_lossy(&bytes[..bytes.len().min(HEADER_BYTES)]).into_owned()
    };
    let pairs = headers.iter().take(HEADER_BYTES).map(|header| {
        format!("{}={}", text(&header.key), header.value.as_deref().map_or("null".into(), text))
    });

    (!headers.is_empty()).then(|| visible(&pairs.collect::<Vec<_>>().join(", "), HEADER_BYTES, &[]))
}
