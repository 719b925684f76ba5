//! One record, with its key, value and headers in full, as far as a page has room.

use askama::Template;
use bytes::Bytes;
use quipu_base::text::size;
use quipu_protocol::record::RecordHeader;
use quipu_schemas::json_text;

use crate::error::ConsoleError;
use crate::formats::decoder::{Decoded, FORMATS, Format};
use crate::http::params::url;
use crate::pages::records::transaction_badge;
use crate::records::partition_scan::Stored;
use crate::records::{cursor, dead_letters, request};
use crate::view::card::{Card, tile, tiles};
use crate::view::html::Html;
use crate::view::link::{Link, record_url};
use crate::view::message::{Tone, banner, empty};
use crate::view::page::Page;
use crate::view::table::{Cell, Table};
use crate::view::text::{counted, visible};
use crate::visit::Visit;

/// The most bytes of a key and of a value that are shown. Escaping may multiply them by five.
const KEY_BYTES: usize = 4 << 10;
const VALUE_BYTES: usize = 32 << 10;
const HEADERS: usize = 30;

#[derive(Template)]
#[template(path = "content.html")]
struct Content {
    text: String,
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Page, ConsoleError> {
    let topic = visit.params.name("topic")?;
    let format = visit.params.choice("format", &FORMATS)?;
    let stored = request::one(visit).await?;
    let record = &stored.record;
    visit.decoder.load_schemas([record]).await;

    let mut page = Page::new(&format!("Offset {} of {topic}-{}", record.offset, stored.partition));
    page.parent = Some(Link::new("Records", url("records", &[("topic", topic)])));
    let may_be_number =
        [&record.key, &record.value].into_iter().flatten().any(|it| [2, 4, 8].contains(&it.len()));
    let is_offered = |other| {
        other != format && (may_be_number || ![Format::Integer, Format::Float].contains(&other))
    };
    for (name, other) in FORMATS.into_iter().filter(|(_, other)| is_offered(*other)) {
        let text = if other == Format::Auto { "Decoded".into() } else { format!("As {name}") };
        page.links.push(Link::new(&text, visit.params.url_with("record", &[("format", name)])));
    }
    page.links.extend(resend_links(visit, topic, &stored));

    page.add(facts(visit, &stored));
    let [key, value] = visit.decoder.decode_record(
        if stored.state.is_marker() { "" } else { topic },
        record,
        format,
    );
    page.add(content(visit, "Key", record.key.as_ref().zip(key), KEY_BYTES));
    page.add(content(visit, "Value", record.value.as_ref().zip(value), VALUE_BYTES));
    if !record.headers.is_empty() {
        page.add(headers(visit, &record.headers, format));
    }
    Ok(page)
}

/// A dead letter goes back to its topic, as the record that it stands for.
fn resend_links(visit: &Visit<'_>, topic: &str, stored: &Stored) -> Vec<Link> {
    let may_send = !stored.state.is_marker() && !visit.is_read_only;
    let again = Link::new("Send again", visit.params.url_with("send-again", &[("format", "")]));
    let Some(origin) = dead_letters::origin(&stored.record) else {
        return Vec::from_iter(may_send.then(|| again.primary()));
    };

    let original = origin.partition.zip(origin.offset).map(|(partition, offset)| {
        Link::new("Original record", record_url(&origin.topic, partition, offset))
    });
    let offsets = cursor::write(&cursor::of_records(std::slice::from_ref(stored)));
    let back = url("send-all-again", &[("topic", topic), ("offsets", &offsets)]);

    original.into_iter().chain(may_send.then(|| Link::new("Send back", back).primary())).collect()
}

fn facts(visit: &Visit<'_>, stored: &Stored) -> Html {
    let header = &stored.header;
    let time = Some(stored.record.timestamp).filter(|at| at.0 >= 0);
    let label = if header.is_log_append_time() { "Appended" } else { "Created" };

    tiles(&[
        tile(label, time.map(|at| format!("{} {}", visit.zone.date_and_time(at), visit.zone))),
        tile(
            "Transaction",
            Some(transaction_badge(stored.state).map_or("none", |(_, it)| it).into()),
        ),
        tile("Producer id", header.has_producer().then(|| header.producer_id.0.to_string())),
        tile("Leader epoch", Some(header.leader_epoch.0.to_string())),
        tile("Compression", header.codec().map(|codec| format!("{codec:?}").to_lowercase())),
    ])
}

fn content(
    visit: &Visit<'_>,
    title: &'static str,
    content: Option<(&Bytes, Decoded<'_>)>,
    limit_bytes: usize,
) -> Html {
    let Some((bytes, decoded)) = content else { return Card::new(title, empty("null", "")).html() };
    let whole = match decoded.format {
        Format::Json => json_text::indented(&decoded.text, limit_bytes).into(),
        _ => decoded.text,
    };

    let text = visible(&whole, limit_bytes, &['\n', '\t']);
    let mut note = format!("{} · {}", decoded.decoder, size(bytes.len() as i64));
    if text.len() > limit_bytes {
        note += " · shortened; the download is whole";
    }

    let problem =
        decoded.problem.map(|why| banner(Tone::Warn, "Not shown as it should be", &[why]));
    let download =
        visit.params.url_with("download", &[("part", &title.to_lowercase()), ("format", "")]);
    let card = Card::new(title, Html::of(&Content { text })).note(note);
    Html::join([problem.unwrap_or_default(), card.links([Link::new("Download", download)]).html()])
}

fn headers(visit: &Visit<'_>, headers: &[RecordHeader], format: Format) -> Html {
    let format = if format == Format::Hex { format } else { Format::Auto };
    let text = |bytes: &Bytes, format| Cell::code(&visit.decoder.decode(bytes, format).text);
    let rows = headers.iter().take(HEADERS).map(|header| {
        let value = header.value.as_ref().map_or(Cell::muted("null"), |value| text(value, format));
        vec![text(&header.key, Format::Text), value]
    });

    let mut note = counted(headers.len(), "header");
    if headers.len() > HEADERS {
        note += &format!(", the first {HEADERS} are shown");
    }
    Card::new("Headers", Table::html(&["Name", "Value"], rows)).note(note).html()
}
