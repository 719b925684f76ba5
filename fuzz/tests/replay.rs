//! Replays every committed input with its target: the seeds, and the inputs that once revealed a
//! bug.

use std::fs;
use std::path::Path;

use bytes::Bytes;
use quipu_fuzz::actions::{self, Action};
use quipu_fuzz::{TARGETS, response};
use quipu_protocol::wire::{ApiKey, decode_request, decode_response};

/// Runs the inputs of one folder, and returns their number. A missing folder has none.
fn replay(folder: &str, name: &str, target: quipu_fuzz::Target) -> usize {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder).join(name);
    let Ok(entries) = fs::read_dir(&folder) else { return 0 };
    let inputs = entries.map(|entry| entry.expect("a readable folder").path());
    inputs
        .inspect(|path| {
            let input = fs::read(path).expect("a readable input");
            // When a target panics, the name of the input is the first thing that a person needs.
            println!("{}", path.display());
            target(&input);
        })
        .count()
}

#[test]
fn every_target_runs_its_seeds() {
    for (name, target) in TARGETS {
        let seeds = replay("seeds", name, *target);
        assert!(seeds >= 10, "{name} has {seeds} seeds");
    }
}

/// Checks that the seeds of a target reach every API in its newest version. `reached` returns the
/// APIs and versions of the messages in a seed that can be decoded.
fn check_every_api(target: &str, reached: impl Fn(Bytes) -> Vec<(ApiKey, i16)>) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("seeds").join(target);
    let paths = fs::read_dir(folder).expect("seeds").map(|entry| entry.expect("a seed").path());
    let seeded: Vec<_> =
        paths.flat_map(|path| reached(fs::read(path).expect("a seed").into())).collect();

    let newest = ApiKey::ALL.iter().map(|key| (*key, *key.accepted().end()));
    let missing: Vec<_> = newest.filter(|api| !seeded.contains(api)).collect();
    assert!(
        missing.is_empty(),
        "{target} has no seed for {missing:?}: run `cargo run -p quipu-fuzz --example seeds`"
    );
}

fn api_of_request(frame: &Bytes) -> Option<(ApiKey, i16)> {
    let (header, _) = decode_request(frame).ok()?;
    Some((header.api_key, header.version))
}

fn api_of_response(seed: &Bytes) -> Option<(ApiKey, i16)> {
    let (key, version, frame) = response::split(seed)?;
    decode_response(key, version, &seed.slice_ref(frame)).ok()?;
    Some((key, version))
}

fn api_of_action(action: Action) -> Option<(ApiKey, i16)> {
    let Action::Request { form, twists } = action else { return None };
    api_of_request(&form.request([7; 16], &twists))
}

#[test]
fn every_api_has_seeds() {
    check_every_api("frame", |seed| Vec::from_iter(api_of_request(&seed)));
    check_every_api("response", |seed| Vec::from_iter(api_of_response(&seed)));
    for target in ["machine", "rights"] {
        check_every_api(target, |seed| actions::decode(&seed).filter_map(api_of_action).collect());
    }
}

#[test]
fn fixed_findings_stay_fixed() {
    for (name, target) in TARGETS {
        replay("regressions", name, *target);
    }
}

/// The targets that start a complete broker, decrypt or compile patterns for each input. Only some
/// bytes of their seeds are changed here, the rest by the fuzzer.
const SLOW: [&str; 6] = ["bucket", "disk", "keystore", "machine", "mapping_rules", "rights"];

#[test]
fn truncated_and_changed_seeds_do_not_panic() {
    for (name, target) in TARGETS {
        let (every, bytes) = if SLOW.contains(name) { (17, 1) } else { (1, 6) };
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("seeds").join(name);
        for entry in fs::read_dir(folder).expect("seeds") {
            let seed = fs::read(entry.expect("a seed").path()).expect("a readable seed");
            for at in (0..seed.len()).step_by(every) {
                target(&seed[..at]);
                for byte in [seed[at] ^ 1, 0, 1, 0x7f, 0x80, 0xff].into_iter().take(bytes) {
                    let mut changed = seed.clone();
                    changed[at] = byte;
                    target(&changed);
                }
            }
        }
    }
}
