//! Decodes the metrics that clients push (KIP-714): OpenTelemetry's `MetricsData`.
//!
//! It reads gauges and sums, which is all that Kafka's clients send. The time is linear in the
//! input, and the result has a bound of its own.

pub use crate::wire::protobuf::Malformed;
use crate::wire::protobuf::{Value, fields, nested};

/// The most memory of one client's metrics. Further series are left out.
pub const MAX_BYTES: usize = 1 << 20;
/// A series with more labels is left out.
pub const MAX_LABELS: usize = 12;
/// A series is left out if its name, or the name or value of a label, is longer.
pub const MAX_TEXT_BYTES: usize = 256;

// The numbers of fields, each after the name of its message.
const DATA_RESOURCE_METRICS: u64 = 1;
const RESOURCE_METRICS_RESOURCE: u64 = 1;
const RESOURCE_METRICS_SCOPES: u64 = 2;
const RESOURCE_ATTRIBUTES: u64 = 1;
const SCOPE_METRICS: u64 = 2;
const METRIC_NAME: u64 = 1;
const METRIC_GAUGE: u64 = 5;
const METRIC_SUM: u64 = 7;
const METRIC_HISTOGRAM: u64 = 9;
const METRIC_SUMMARY: u64 = 11;
const SUM_POINTS: u64 = 1;
const SUM_TEMPORALITY: u64 = 2;
const SUM_IS_MONOTONIC: u64 = 3;
const POINT_DOUBLE: u64 = 4;
const POINT_INT: u64 = 6;
const POINT_ATTRIBUTES: u64 = 7;
const ATTRIBUTE_KEY: u64 = 1;
const ATTRIBUTE_VALUE: u64 = 2;
const ANY_STRING: u64 = 1;
const ANY_BOOL: u64 = 2;
const ANY_INT: u64 = 3;
const ANY_DOUBLE: u64 = 4;

/// The temporality of a sum that counts from the client's start.
const CUMULATIVE: u64 = 2;

/// The metrics of one push.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Metrics {
    /// The series, in the order of the message.
    pub series: Vec<Series>,
    /// The number of series that are beyond a bound, or neither gauges nor sums.
    pub left_out: usize,
    /// About how much memory the series take.
    pub bytes: usize,
}

/// One value of a metric.
#[derive(Clone, Debug, PartialEq)]
pub struct Series {
    /// The metric's name, such as `org.apache.kafka.producer.record.send.total`.
    pub name: String,
    /// Whether the value only grows while the client runs.
    pub is_counter: bool,
    /// The attributes of the resource, and then those of the data point.
    pub labels: Vec<(String, String)>,
    /// The value.
    pub value: f64,
}

/// The labels of a series, or `None` if they are beyond a bound.
type Labels = Option<Vec<(String, String)>>;

/// Decodes the metrics of a push that is not compressed.
pub fn decode(data: &[u8]) -> Result<Metrics, Malformed> {
    let mut metrics = Metrics::default();

    for of_resource in nested(data, DATA_RESOURCE_METRICS) {
        let of_resource = of_resource?;
        let resource = last(of_resource, RESOURCE_METRICS_RESOURCE)?;
        let labels = with_attributes(Some(Vec::new()), resource, RESOURCE_ATTRIBUTES)?;

        for scope in nested(of_resource, RESOURCE_METRICS_SCOPES) {
            for metric in nested(scope?, SCOPE_METRICS) {
                metrics.add_metric(metric?, &labels)?;
            }
        }
    }

    metrics.series.shrink_to_fit();
    Ok(metrics)
}

impl Metrics {
    fn add_metric(&mut self, metric: &[u8], of_resource: &Labels) -> Result<(), Malformed> {
        let name = short_text(last(metric, METRIC_NAME)?).filter(|name| !name.is_empty());

        for field in fields(metric) {
            match field? {
                // A gauge is a sum without its last two fields.
                (METRIC_GAUGE | METRIC_SUM, Value::Bytes(sum)) => {
                    let is_counter = is_counter(sum);
                    for point in nested(sum, SUM_POINTS) {
                        self.add_point(name.as_deref(), is_counter, point?, of_resource)?;
                    }
                }
                (METRIC_HISTOGRAM..=METRIC_SUMMARY, _) => self.left_out += 1,
                _ => {}
            }
        }

        Ok(())
    }

    fn add_point(
        &mut self,
        name: Option<&str>,
        is_counter: bool,
        point: &[u8],
        of_resource: &Labels,
    ) -> Result<(), Malformed> {
        let Some((name, value)) = name.zip(number(point)?).filter(|_| self.bytes < MAX_BYTES)
        else {
            self.left_out += 1;
            return Ok(());
        };
        let Some(mut labels) = with_attributes(of_resource.clone(), point, POINT_ATTRIBUTES)?
        else {
            self.left_out += 1;
            return Ok(());
        };

        labels.shrink_to_fit();
        let of_texts: usize = labels.iter().map(|(key, value)| key.len() + value.len()).sum();
        self.bytes += size_of::<Series>() + name.len() + size_of_val(&labels[..]) + of_texts;

        self.series.push(Series { name: name.to_owned(), is_counter, labels, value });
        Ok(())
    }
}

fn is_counter(sum: &[u8]) -> bool {
    let has = |number, value| fields(sum).any(|field| field == Ok((number, Value::Varint(value))));
    has(SUM_TEMPORALITY, CUMULATIVE) && has(SUM_IS_MONOTONIC, 1)
}

/// Returns the value of a data point, if it has one.
fn number(point: &[u8]) -> Result<Option<f64>, Malformed> {
    fields(point).try_fold(None, |found, field| {
        Ok(match field? {
            (POINT_DOUBLE, Value::Fixed64(bits)) => Some(f64::from_bits(bits)),
            (POINT_INT, Value::Fixed64(bits)) => Some(bits.cast_signed() as f64),
            _ => found,
        })
    })
}

/// Adds the attributes in a field of a message to labels.
fn with_attributes(labels: Labels, message: &[u8], number: u64) -> Result<Labels, Malformed> {
    let Some(mut labels) = labels else { return Ok(None) };

    for attribute in nested(message, number) {
        let attribute = attribute?;
        let key = short_text(last(attribute, ATTRIBUTE_KEY)?);
        let value = any_value(last(attribute, ATTRIBUTE_VALUE)?)?;

        match key.zip(value) {
            Some(label) if labels.len() < MAX_LABELS => labels.push(label),
            _ => return Ok(None),
        }
    }

    Ok(Some(labels))
}

/// Returns the value of an attribute as text, or `None` if it is too long or not a simple one.
fn any_value(any: &[u8]) -> Result<Option<String>, Malformed> {
    let text = match fields(any).last().transpose()? {
        None => Some(String::new()),
        Some((ANY_STRING, Value::Bytes(text))) => short_text(text),
        Some((ANY_BOOL, Value::Varint(flag))) => Some((flag != 0).to_string()),
        Some((ANY_INT, Value::Varint(number))) => Some(number.cast_signed().to_string()),
        Some((ANY_DOUBLE, Value::Fixed64(bits))) => Some(format!("{:?}", f64::from_bits(bits))),
        Some(_) => None,
    };

    Ok(text)
}

/// Returns a field that a message has once. It is empty if the message lacks it.
fn last(message: &[u8], number: u64) -> Result<&[u8], Malformed> {
    nested(message, number).last().unwrap_or(Ok(&[]))
}

fn short_text(bytes: &[u8]) -> Option<String> {
    str::from_utf8(bytes).ok().filter(|text| text.len() <= MAX_TEXT_BYTES).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a field with a string or a message.
    fn field(number: u64, content: &[u8]) -> Vec<u8> {
        let mut out = vec![(number << 3 | 2) as u8];
        let mut length = content.len();
        while length >= 0x80 {
            out.push(length as u8 | 0x80);
            length >>= 7;
        }

        [&out[..], &[length as u8], content].concat()
    }

    fn attribute(number: u64, key: &str, value: &str) -> Vec<u8> {
        let value = field(ATTRIBUTE_VALUE, &field(ANY_STRING, value.as_bytes()));
        field(number, &[field(ATTRIBUTE_KEY, key.as_bytes()), value].concat())
    }

    /// Returns a data point with the integer 7.
    fn point(attributes: &[u8]) -> Vec<u8> {
        field(SUM_POINTS, &[&[0x31][..], &7_i64.to_le_bytes(), attributes].concat())
    }

    /// Returns a push with one metric of a client in the rack r.
    fn push(kind: u64, data: &[u8]) -> Vec<u8> {
        let resource =
            field(RESOURCE_METRICS_RESOURCE, &attribute(RESOURCE_ATTRIBUTES, "rack", "r"));
        let metric = [field(METRIC_NAME, b"sent"), field(kind, data)].concat();
        let scope = field(RESOURCE_METRICS_SCOPES, &field(SCOPE_METRICS, &metric));

        field(DATA_RESOURCE_METRICS, &[resource, scope].concat())
    }

    #[test]
    fn only_a_cumulative_monotonic_sum_is_a_counter() {
        let point = point(&attribute(POINT_ATTRIBUTES, "topic", "t"));
        let labels = vec![("rack".into(), "r".into()), ("topic".into(), "t".into())];

        for (kind, flags, is_counter) in [
            (METRIC_GAUGE, &[][..], false),
            (METRIC_SUM, &[0x10, 2, 0x18, 1], true),
            (METRIC_SUM, &[0x10, 1, 0x18, 1], false),
            (METRIC_SUM, &[0x10, 2], false),
        ] {
            let metrics = decode(&push(kind, &[&point, flags].concat())).unwrap();
            let labels = labels.clone();

            assert_eq!(
                metrics.series,
                [Series { name: "sent".into(), is_counter, labels, value: 7.0 }]
            );
        }
    }

    #[test]
    fn series_beyond_a_bound_are_counted() {
        let long = attribute(POINT_ATTRIBUTES, "topic", &"t".repeat(MAX_TEXT_BYTES + 1));
        let many = attribute(POINT_ATTRIBUTES, "topic", "t").repeat(MAX_LABELS);
        let points = [point(&long), point(&many), point(&[])].concat();
        let metrics = decode(&push(METRIC_GAUGE, &points)).unwrap();
        assert_eq!((metrics.series.len(), metrics.left_out), (1, 2));

        let metrics = decode(&push(METRIC_GAUGE, &point(&[]).repeat(50_000))).unwrap();
        assert!((MAX_BYTES..MAX_BYTES + 1_000).contains(&metrics.bytes), "{}", metrics.bytes);
        assert_eq!(metrics.series.len() + metrics.left_out, 50_000);

        assert_eq!(decode(&push(METRIC_HISTOGRAM, &point(&[]))).unwrap().left_out, 1);
    }

    #[test]
    fn truncated_push_is_malformed() {
        let whole = push(METRIC_GAUGE, &point(&[]));
        for length in 1..whole.len() {
            assert_eq!(decode(&whole[..length]), Err(Malformed), "{length}");
        }

        assert_eq!(decode(&[0xff; 20]), Err(Malformed));
        assert_eq!(decode(&[]), Ok(Metrics::default()));
    }
}
