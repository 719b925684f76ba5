//! The commands with which the restored cluster is started.

use quipu_base::config::remote::{ACCESS_KEYS, REMOTE_URL, UPLOAD_INTERVAL};
use quipu_base::text::counted;
use quipu_remote::restore::report::RestoreReport;

use super::RestoreArgs;
use super::output::say;

pub(super) fn print(args: &RestoreArgs, report: &RestoreReport) {
    let Some(directory) = args.data_dir.as_deref().filter(|_| !args.dry_run) else { return };
    let id = args.node_id;
    let serve =
        format!("quipu serve --data-dir {} --node-id {id}", word(&directory.to_string_lossy()));

    if let Some(topic) = args.topic.first() {
        say(format_args!("next: {serve} --listen 127.0.0.1:19092 --set quipu.cleanup.paused=true"));
        return say(format_args!(
            "then, to copy it into a topic with as many partitions: quipu consume {topic} -b \
             127.0.0.1:19092 --committed -e --json | quipu produce {topic} -b CLUSTER --json \
             --keep-partitions"
        ));
    }

    if args.take_over {
        say(
            "the old cluster is fenced: if its brokers return, they serve clients, but upload nothing",
        );
    }

    let store = store_flags(args, report);
    if report.brokers <= 1 {
        return say(format_args!("next: {serve} {store}"));
    }

    say(format_args!("next: {serve} --voters {id}@HOST:9192 {store}"));
    say(format_args!(
        "then, for {}: quipu serve --data-dir EMPTY_DIR --node-id ID --peer-listen OWN_HOST:9192 --join \
         HOST:9192 {store}",
        counted(report.brokers - 1, "more broker")
    ));
    say(
        "they get their votes and replicas by themselves; give all the listeners and keys of the old ones",
    );
    say("before their next start, give all of them the same --voters with every voter");
}

/// Returns the settings of the store, without its keys.
fn store_flags(args: &RestoreArgs, report: &RestoreReport) -> String {
    let url = if args.take_over { &args.source.from } else { "NEW_URL" };
    let is_shown = |pair: &&String| {
        ![ACCESS_KEYS[0], ACCESS_KEYS[1], REMOTE_URL].iter().any(|it| pair.starts_with(it))
    };

    let mut pairs = vec![format!("{REMOTE_URL}={url}")];
    pairs.extend(
        (report.interval_ms > 0).then(|| format!("{UPLOAD_INTERVAL}={}", report.interval_ms)),
    );
    pairs.extend(args.source.set.iter().filter(is_shown).cloned());

    pairs.iter().map(|pair| format!("--set {}", word(pair))).collect::<Vec<_>>().join(" ")
}

/// Returns a text as one word of a shell.
fn word(text: &str) -> String {
    let is_plain = text.chars().all(|it| it.is_alphanumeric() || "/.:=_-,@+%".contains(it));

    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}
