//! Whether a record has the text that a visitor looks for, and meets the filter. The text is a plain
//! substring, in upper or lower case: nothing that a visitor enters is ever run.

use std::cell::{Cell, RefCell};

use memchr::memmem::{self, Finder};
use quipu_admin::filter::{Candidate, Filter, UnseenFields};
use quipu_protocol::record::Record;

use crate::error::ConsoleError;
use crate::formats::decoder::{Decoded, Decoder, FORMATS, Format};
use crate::http::params::Params;

/// The parts of a record in which a visitor can search.
pub(crate) const PARTS: [(&str, Part); 4] =
    [("all", Part::All), ("key", Part::Key), ("value", Part::Value), ("headers", Part::Headers)];

/// The most schemas that one page of a search requests.
const SCHEMA_LOADS: usize = 16;
/// The most bytes of the text of a search.
const TEXT_BYTES: usize = 1_000;
/// The characters of JSON around which spaces mean nothing.
const PUNCTUATION: [char; 6] = [':', ',', '{', '}', '[', ']'];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    All,
    Key,
    Value,
    Headers,
}

/// A search, for one page.
pub(crate) struct Search<'a> {
    topic: &'a str,
    text: Option<Needle>,
    part: Part,
    filter: Option<Filter>,
    format: Format,
    decoder: &'a Decoder,
    schema_loads: Cell<usize>,
    /// The keys and values that were searched as bytes, although they seem to have a schema.
    pub(crate) undecoded: Cell<usize>,
    /// The records in which the filter has found no fields, because they are not JSON.
    pub(crate) without_fields: Cell<usize>,
    pub(crate) unseen: RefCell<Option<UnseenFields>>,
    /// The bytes that decoding has written.
    pub(crate) decoded_bytes: Cell<usize>,
}

/// A text in the forms in which a record may have it.
struct Needle {
    exact: Finder<'static>,
    plain: String,
    /// Whether it may be spelt in another way in a text without escapes.
    has_spellings: bool,
    /// The bytes that it spells in hexadecimal, as a page shows them.
    bytes: Option<Vec<u8>>,
}

/// Returns whether a request asks for only some records.
pub(crate) fn is_search(params: &Params) -> bool {
    !params.text("search").is_empty() || !params.text("filter").is_empty()
}

impl<'a> Search<'a> {
    /// Reads the search of a request, if it has one.
    pub(crate) fn read(
        params: &Params,
        topic: &'a str,
        decoder: &'a Decoder,
    ) -> Result<Option<Search<'a>>, ConsoleError> {
        let [text, filter] =
            ["search", "filter"].map(|name| Some(params.text(name)).filter(|it| !it.is_empty()));
        if text.is_some_and(|text| text.len() > TEXT_BYTES) {
            return Err(ConsoleError::invalid("search", "Search for at most 1,000 bytes."));
        }

        let filter: Option<Filter> = filter
            .map(str::parse)
            .transpose()
            .map_err(|why| ConsoleError::invalid("filter", format!("In the filter: {why}.")))?;
        let search = Search {
            topic,
            text: text.map(Needle::new),
            part: params.choice("in", &PARTS)?,
            unseen: filter.as_ref().map(UnseenFields::of).into(),
            filter,
            format: params.choice("format", &FORMATS)?,
            decoder,
            schema_loads: Cell::new(0),
            undecoded: Cell::new(0),
            without_fields: Cell::new(0),
            decoded_bytes: Cell::new(0),
        };
        Ok(is_search(params).then_some(search))
    }

    pub(crate) async fn matches(&self, record: &Record) -> bool {
        let contents = [record.key.as_deref(), record.value.as_deref()];
        let missing = self.decoder.missing_schemas(record).count();
        if missing > 0 && self.schema_loads.get() < SCHEMA_LOADS {
            self.schema_loads.update(|loads| loads + missing);
            Box::pin(self.decoder.load_schemas([record])).await;
        }

        let decoded = self.decoder.decode_for_search(self.topic, record, self.format);
        for it in decoded.iter().flatten() {
            self.undecoded.update(|count| count + usize::from(it.problem.is_some()));
            self.decoded_bytes.update(|bytes| bytes + it.text.len());
        }

        let texts = [0, 1].map(|at| match &decoded[at] {
            Some(it) if it.problem.is_none() => Some(it.text.as_bytes()),
            _ => contents[at],
        });
        self.has_text(record, &texts, &decoded) && self.meets_filter(record, texts)
    }

    fn has_text(
        &self,
        record: &Record,
        texts: &[Option<&[u8]>; 2],
        decoded: &[Option<Decoded<'_>>; 2],
    ) -> bool {
        let Some(needle) = &self.text else { return true };
        let includes = |part| self.part == Part::All || self.part == part;

        let is_in_content = |at: usize| {
            let type_name = decoded[at].as_ref().and_then(|it| it.type_name.as_deref());
            [texts[at], type_name.map(str::as_bytes)]
                .into_iter()
                .flatten()
                .any(|text| needle.is_in(text))
        };

        // A header is searched as `name=value`.
        let mut headers = record
            .headers
            .iter()
            .map(|it| [&*it.key, b"=", it.value.as_deref().unwrap_or_default()].concat());
        includes(Part::Key) && is_in_content(0)
            || includes(Part::Value) && is_in_content(1)
            || includes(Part::Headers) && headers.any(|header| needle.is_in(&header))
    }

    fn meets_filter(&self, record: &Record, texts: [Option<&[u8]>; 2]) -> bool {
        let Some(filter) = &self.filter else { return true };
        let candidate = Candidate::new(texts[0], texts[1], &record.headers);
        let is_met = filter.matches(&candidate);

        self.without_fields.update(|count| count + usize::from(candidate.lacks_json()));
        if let Some(unseen) = &mut *self.unseen.borrow_mut() {
            unseen.look_at(&candidate);
        }
        is_met
    }
}

impl Needle {
    fn new(text: &str) -> Needle {
        let lower = text.to_lowercase();
        let pairs = lower
            .split_whitespace()
            .map(|pair| u8::from_str_radix(pair, 16).ok().filter(|_| pair.len() == 2));

        Needle {
            exact: Finder::new(&lower).into_owned(),
            plain: plain(text).to_lowercase(),
            has_spellings: text.contains(PUNCTUATION) || text.contains('\\'),
            bytes: pairs.collect::<Option<Vec<u8>>>().filter(|bytes| bytes.len() > 1),
        }
    }

    fn is_in(&self, bytes: &[u8]) -> bool {
        let text = || String::from_utf8_lossy(bytes);
        let lower = match self.exact.needle().is_ascii() {
            true => bytes.to_ascii_lowercase(),
            false => text().to_lowercase().into_bytes(),
        };
        let may_differ = || self.has_spellings || memchr::memchr(b'\\', bytes).is_some();

        self.exact.find(&lower).is_some()
            || self.bytes.as_ref().is_some_and(|wanted| memmem::find(bytes, wanted).is_some())
            || may_differ() && plain(&text()).to_lowercase().contains(&self.plain)
    }
}

/// Returns a text without the differences between a record and its page: the escapes of JSON and of
/// invisible characters, and the spaces around JSON's punctuation.
fn plain(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;

    while let Some(first) = rest.chars().next() {
        let (c, length) = escape(rest).unwrap_or((first, first.len_utf8()));
        rest = &rest[length..];

        if PUNCTUATION.contains(&c) {
            out.truncate(out.trim_end().len());
            rest = rest.trim_start();
        }
        out.push(c);
    }
    out
}

/// Returns the character of the escape at the beginning of a text, and the escape's length.
fn escape(text: &str) -> Option<(char, usize)> {
    let rest = text.strip_prefix('\\')?;
    let number = |digits: &str| u32::from_str_radix(digits, 16).ok();

    match rest.as_bytes() {
        [b'u', b'{', ..] => {
            let end = rest.bytes().take(9).position(|byte| byte == b'}')?;
            Some((char::from_u32(number(&rest[2..end])?)?, end + 2))
        }
        [b'u', ..] => {
            let unit = |at: usize| Some(number(text.get(at..at + 6)?.strip_prefix("\\u")?)? as u16);
            let c = char::decode_utf16([unit(0), unit(6)].into_iter().map_while(|it| it))
                .next()?
                .ok()?;
            Some((c, 6 * c.len_utf16()))
        }
        [b'n', ..] => Some(('\n', 2)),
        [b'r', ..] => Some(('\r', 2)),
        [b't', ..] => Some(('\t', 2)),
        [sign @ (b'"' | b'\\' | b'/'), ..] => Some((char::from(*sign), 2)),
        _ => None,
    }
}

#[test]
fn text_is_found_as_a_page_shows_it_and_as_it_is_meant() {
    let json = br#"{"customer":"M\u00fcller \ud83d\ude00","url": "a\/b","status":"failed"}"#;
    let finds = |text, bytes: &[u8]| Needle::new(text).is_in(bytes);

    for text in ["MÜLLER 😀", r"M\u00fcller", r#""status": "failed""#, r#""url":"a/b","#] {
        assert!(finds(text, json), "{text}");
    }
    assert!(finds(r"a\nb\u{1b}", b"a\nb\x1b") && finds("FF 01", b"\0\xff\x01"));
    assert!(!finds("fail ed", json) && !finds("müller😀", json) && !finds(r"\u12\u{", json));
}
