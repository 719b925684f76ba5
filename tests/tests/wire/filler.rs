//! Generates the bytes of random messages from the schema alone, without the codec under test.

use quipu_sim::attacks::shape::{Node, uvarint};
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_xoshiro::SplitMix64;

/// Generates the bytes of one random message.
pub(crate) struct Filler {
    pub(crate) rng: SplitMix64,
    pub(crate) flexible: bool,
    /// Whether records may be null. Our encoder never writes a fetch response with null records.
    pub(crate) null_records: bool,
    /// Whether tagged fields are set. In versions without these fields, our codec refuses them, as
    /// Kafka does, and `kafka-protocol` drops them.
    pub(crate) tagged: bool,
}

impl Filler {
    pub(crate) fn structure(&mut self, fields: &[Node], out: &mut Vec<u8>) {
        for node in fields.iter().filter(|node| node.tag.is_none()) {
            self.field(node, out);
        }
        if !self.flexible {
            return;
        }
        let mut tagged: Vec<(u32, Vec<u8>)> = Vec::new();
        for node in fields {
            if let Some(tag) = node.tag.filter(|_| self.tagged && self.rng.random()) {
                let mut contents = Vec::new();
                self.field(node, &mut contents);
                tagged.push((tag, contents));
            }
        }
        uvarint(tagged.len() as u64, out);
        for (tag, contents) in tagged {
            uvarint(u64::from(tag), out);
            uvarint(contents.len() as u64, out);
            out.extend(contents);
        }
    }

    fn field(&mut self, node: &Node, out: &mut Vec<u8>) {
        let null = node.nullable
            && self.rng.random_ratio(1, 4)
            && (node.kind != "records" || self.null_records);
        if node.array {
            let count = self.rng.random_range(0..4);
            self.length((!null).then_some(count), 4, out);
            for _ in 0..if null { 0 } else { count } {
                self.value(node, out);
            }
        } else if null {
            match node.kind.as_str() {
                "struct" => out.push(0xff),
                "string" => self.length(None, 2, out),
                _ => self.length(None, 4, out),
            }
        } else {
            if node.nullable && node.kind == "struct" {
                out.push(1);
            }
            self.value(node, out);
        }
    }

    fn value(&mut self, node: &Node, out: &mut Vec<u8>) {
        match node.kind.as_str() {
            "bool" => out.push(self.rng.random_range(0..2)),
            "int8" => self.raw(1, out),
            "int16" | "uint16" => self.raw(2, out),
            "int32" | "uint32" => self.raw(4, out),
            "int64" => self.raw(8, out),
            // The number must be equal to itself, so it is never NaN.
            "float64" => {
                out.extend((f64::from(self.rng.random_range(0..1_000_u32)) / 8.0).to_be_bytes())
            }
            "uuid" => self.raw(16, out),
            "string" => {
                let text: String =
                    (0..self.rng.random_range(0..9)).map(|_| self.letter()).collect();
                self.length(Some(text.len()), 2, out);
                out.extend(text.as_bytes());
            }
            "bytes" | "records" => {
                let length = self.rng.random_range(0..40);
                self.length(Some(length), 4, out);
                self.raw(length, out);
            }
            "struct" => self.structure(&node.inside, out),
            other => panic!("no values of type {other}"),
        }
    }

    fn letter(&mut self) -> char {
        let letters = ['a', 'Z', '0', '.', '-', '_', 'é', '諸', '🪢', '\0'];
        *letters.choose(&mut self.rng).expect("there are letters")
    }

    /// Writes random bytes, about half of them 0 or 255, so that numbers are small and large alike.
    fn raw(&mut self, bytes: usize, out: &mut Vec<u8>) {
        for _ in 0..bytes {
            let byte = match self.rng.random_range(0..4) {
                0 => 0,
                1 => 0xff,
                _ => self.rng.random(),
            };
            out.push(byte);
        }
    }

    fn length(&mut self, length: Option<usize>, fixed: usize, out: &mut Vec<u8>) {
        if self.flexible {
            return uvarint(length.map_or(0, |l| l as u64 + 1), out);
        }
        let whole = length.map_or(-1, |l| l as i32).to_be_bytes();
        out.extend(&whole[4 - fixed..]);
    }
}
