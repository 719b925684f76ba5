//! Decompresses and decodes the metrics of a PushTelemetry request, outside the machine.

use quipu_protocol::record::Codec;
use quipu_protocol::record::compress::{self, CompressionError, Demand};
use quipu_protocol::wire::messages::push_telemetry::PushTelemetryRequest;
use quipu_protocol::wire::{ErrorCode, otlp};
use quipu_step::interface::Telemetry;

const CODECS: [Codec; 5] = [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];

/// Returns what decoding a request needs, if its metrics may have `max_bytes`.
pub(super) fn demand(request: &PushTelemetryRequest, max_bytes: usize) -> Demand {
    let Ok(codec) = codec(request, max_bytes) else { return Demand::default() };
    let of_codec = compress::demand(codec, &request.metrics);
    let output = of_codec.output.min(max_bytes);

    Demand { memory: of_codec.memory + output + otlp::MAX_BYTES, output }
}

/// Decodes a request whose metrics may have `max_bytes`, both as sent and decompressed.
pub(super) fn decode(request: &PushTelemetryRequest, max_bytes: usize) -> Telemetry {
    Telemetry {
        instance_id: request.client_instance_id,
        subscription_id: request.subscription_id,
        is_last: request.terminating,
        metrics: metrics(request, max_bytes),
    }
}

fn metrics(request: &PushTelemetryRequest, max_bytes: usize) -> Result<otlp::Metrics, ErrorCode> {
    let codec = codec(request, max_bytes)?;
    if request.metrics.is_empty() {
        return Ok(otlp::Metrics::default());
    }

    match compress::decompress(codec, &request.metrics, max_bytes) {
        Ok(plain) => otlp::decode(&plain).map_err(|_| ErrorCode::INVALID_RECORD),
        Err(CompressionError::TooLarge { .. }) => Err(ErrorCode::TELEMETRY_TOO_LARGE),
        Err(CompressionError::Corrupt { .. }) => Err(ErrorCode::INVALID_RECORD),
    }
}

/// Returns the codec of a request that is worth decompressing.
fn codec(request: &PushTelemetryRequest, max_bytes: usize) -> Result<Codec, ErrorCode> {
    match CODECS.into_iter().find(|codec| codec.id() == i16::from(request.compression_type)) {
        None => Err(ErrorCode::UNSUPPORTED_COMPRESSION_TYPE),
        Some(_) if request.metrics.len() > max_bytes => Err(ErrorCode::TELEMETRY_TOO_LARGE),
        Some(codec) => Ok(codec),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `MetricsData` with the gauge `m`, whose value is 7.
    const GAUGE: &[u8] = b"\x0a\x14\x12\x12\x12\x10\x0a\x01m\x2a\x0b\x0a\x09\x31\x07\0\0\0\0\0\0\0";

    fn values(compression_type: i16, bytes: Vec<u8>) -> Result<Vec<f64>, ErrorCode> {
        let compression_type = compression_type as i8;
        let request =
            PushTelemetryRequest { compression_type, metrics: bytes.into(), ..Default::default() };

        Ok(metrics(&request, 1_000)?.series.iter().map(|series| series.value).collect())
    }

    #[test]
    fn every_codec_is_decoded_up_to_the_limit() {
        for codec in CODECS {
            let sent = |plain: &[u8]| values(codec.id(), compress::compress(codec, None, plain));

            assert_eq!(sent(GAUGE), Ok(vec![7.0]), "{codec}");
            assert_eq!(sent(&GAUGE.repeat(100)), Err(ErrorCode::TELEMETRY_TOO_LARGE), "{codec}");
            assert_eq!(sent(&GAUGE[1..]), Err(ErrorCode::INVALID_RECORD), "{codec}");
        }

        assert_eq!(values(Codec::Gzip.id(), GAUGE.into()), Err(ErrorCode::INVALID_RECORD));
        assert_eq!(values(5, GAUGE.into()), Err(ErrorCode::UNSUPPORTED_COMPRESSION_TYPE));
    }
}
