//! Whether a record has the text that a visitor looks for. It is a plain substring, in upper or lower
//! case: nothing that a visitor enters is ever run.

use std::cell::Cell;

use memchr::memmem::Finder;
use quipu_protocol::record::Record;

use crate::formats::decoder::Decoder;

/// The parts of a record in which a visitor can search.
pub(crate) const PARTS: [(&str, Part); 4] =
    [("all", Part::All), ("key", Part::Key), ("value", Part::Value), ("headers", Part::Headers)];

/// The most schemas that one page of a search requests.
const SCHEMA_LOADS: usize = 16;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    All,
    Key,
    Value,
    Headers,
}

/// A search, for one page.
pub(crate) struct Search<'a> {
    finder: Finder<'static>,
    part: Part,
    decoder: &'a Decoder,
    schema_loads: Cell<usize>,
    /// The keys and values that were searched as bytes, although they seem to have a schema.
    pub(crate) undecoded: Cell<usize>,
    /// The bytes that decoding has written.
    pub(crate) decoded_bytes: Cell<usize>,
}

impl<'a> Search<'a> {
    pub(crate) fn new(text: &str, part: Part, decoder: &'a Decoder) -> Search<'a> {
        Search {
            finder: Finder::new(text.to_lowercase().as_bytes()).into_owned(),
            part,
            decoder,
            schema_loads: Cell::new(0),
            undecoded: Cell::new(0),
            decoded_bytes: Cell::new(0),
        }
    }

    pub(crate) async fn matches(&self, record: &Record) -> bool {
        for (part, bytes) in [(Part::Key, &record.key), (Part::Value, &record.value)] {
            if let Some(bytes) = bytes.as_ref().filter(|_| self.includes(part))
                && self.is_in_content(bytes).await
            {
                return true;
            }
        }

        // A header is searched as `name=value`.
        self.includes(Part::Headers)
            && record.headers.iter().any(|header| {
                self.is_in(
                    &[&*header.key, b"=", header.value.as_deref().unwrap_or_default()].concat(),
                )
            })
    }

    fn includes(&self, part: Part) -> bool {
        self.part == Part::All || self.part == part
    }

    async fn is_in_content(&self, bytes: &[u8]) -> bool {
        if self.decoder.lacks_schema(bytes) && self.schema_loads.get() < SCHEMA_LOADS {
            self.schema_loads.update(|loads| loads + 1);
            Box::pin(self.decoder.load_schemas([bytes].into_iter())).await;
        }

        match self.decoder.with_schema(bytes) {
            Some(Ok(decoded)) => {
                self.decoded_bytes.update(|bytes| bytes + decoded.text.len());
                self.is_in(decoded.text.as_bytes())
            }
            Some(Err(_)) => {
                self.undecoded.update(|count| count + 1);
                self.is_in(bytes)
            }
            None => self.is_in(bytes),
        }
    }

    fn is_in(&self, bytes: &[u8]) -> bool {
        let lower = match self.finder.needle().is_ascii() {
            true => bytes.to_ascii_lowercase(),
            false => String::from_utf8_lossy(bytes).to_lowercase().into_bytes(),
        };
        self.finder.find(&lower).is_some()
    }
}
