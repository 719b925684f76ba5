//! Logging to standard error: by default as text on a terminal, and as JSON otherwise.

use std::io::IsTerminal;

use quipu_base::config::AlterOp;
use quipu_base::config::log_levels::{LogLevels, ROOT};
use quipu_base::config::nearest::nearest;
use quipu_net::log_filter::{AUDIT_TARGET, LogFilter};
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::{SubscriberInitExt, TryInitError};
use tracing_subscriber::{EnvFilter, Registry, reload};

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum LogFormat {
    /// Readable text.
    Text,
    /// One JSON object per line.
    Json,
}

/// The loggers that operators can always set. `--log-level` may name more. A name is the path of a
/// module with dots, because Kafka's tool refuses colons.
const LOGGERS: [&str; 8] = [
    "quipu",
    "quipu.monitoring",
    "quipu.security",
    "quipu_net",
    "quipu_net.client_warnings",
    "quipu_net.connection",
    "quipu_net.dispatch",
    "quipu_net.peer",
];

/// This crate logs each retry, and the broker reports a failing store once. So it is silent unless
/// `--log-level` names it.
const STORE_LOGGER: &str = "object_store";

/// The filter of this process, which can be replaced while it runs.
#[derive(Debug)]
pub(crate) struct ReloadedFilter {
    handle: reload::Handle<EnvFilter, Registry>,
    /// The filter of `--log-level`, as the library spells it.
    initial: String,
}

/// Starts logging at a level, or with a filter by module (`info,quipu_net=debug`).
pub(crate) fn start(level: &str, format: Option<LogFormat>) -> Result<ReloadedFilter, LogError> {
    let filter = filter(level)?;
    let initial = filter.to_string();
    let (filter, handle) = reload::Layer::new(with_audit_log(filter));

    let names_store = initial.contains(STORE_LOGGER);
    let is_wanted =
        filter_fn(move |event| names_store || !event.target().starts_with(STORE_LOGGER));
    let filtered = tracing_subscriber::registry().with(filter).with(is_wanted);
    let terminal = std::io::stderr().is_terminal();

    // A closed standard error must not stop the broker. By default, tracing reports a failed write
    // there too, and panics.
    let logs = tracing_subscriber::fmt::layer().log_internal_errors(false);
    let logs = logs.with_writer(std::io::stderr);
    let started = match format.unwrap_or(if terminal { LogFormat::Text } else { LogFormat::Json }) {
        LogFormat::Text => filtered.with(logs.with_ansi(terminal)).try_init(),
        LogFormat::Json => filtered.with(logs.json().flatten_event(true)).try_init(),
    };

    started.map_err(|cause| LogError::Start { cause })?;
    Ok(ReloadedFilter { handle, initial })
}

impl LogFilter for ReloadedFilter {
    fn initial_levels(&self) -> LogLevels {
        levels_of(&self.initial)
    }

    fn set(&self, levels: &LogLevels) {
        let filter = with_audit_log(with_levels(&self.initial, levels));

        self.handle.reload(filter).expect("logging never ends");
    }
}

/// Whoever may change a log level must not be able to hide other changes with it.
fn with_audit_log(filter: EnvFilter) -> EnvFilter {
    filter.add_directive(format!("{AUDIT_TARGET}=info").parse().expect("a valid directive"))
}

/// Returns the loggers with the levels that a filter gives them.
fn levels_of(filter: &str) -> LogLevels {
    let mut levels = LogLevels::default();
    LOGGERS.into_iter().for_each(|logger| levels.add(logger));

    // What a filter does not name is not logged.
    let parts = ["off"].into_iter().chain(filter.split(','));
    for part in parts.filter(|part| !part.is_empty() && !is_for_spans(part)) {
        let (module, level) = part.rsplit_once('=').unwrap_or((ROOT, part));
        let logger = module.replace("::", ".");

        levels.add(&logger);
        levels.alter(&logger, AlterOp::Set, Some(level)).expect("Kafka has the library's levels");
    }

    levels
}

/// Returns a filter with these levels. Of the initial filter, only the parts for spans remain.
fn with_levels(initial: &str, levels: &LogLevels) -> EnvFilter {
    let of_loggers = levels.effective().map(|(logger, level)| {
        // A broker logs its fatal errors like all others.
        let level = if level == "FATAL" { "ERROR" } else { level };
        let module = logger.replace('.', "::");

        if logger == ROOT { level.to_owned() } else { format!("{module}={level}") }
    });
    let of_spans = initial.split(',').filter(|part| is_for_spans(part)).map(str::to_owned);

    EnvFilter::new(of_loggers.chain(of_spans).collect::<Vec<_>>().join(","))
}

fn is_for_spans(part: &str) -> bool {
    part.contains(['[', ']'])
}

/// The names of the levels.
const LEVELS: [&str; 7] = ["error", "warn", "warning", "info", "debug", "trace", "off"];
/// Names of levels in other programs, each with the nearest level here.
const FOREIGN: [(&str, &str); 8] = [
    ("fatal", "error"),
    ("critical", "error"),
    ("err", "error"),
    ("notice", "info"),
    ("verbose", "debug"),
    ("fine", "debug"),
    ("all", "trace"),
    ("none", "off"),
];
/// A crate whose name is similar to that of a level.
const LIKE_A_LEVEL: &str = "tracing";

/// Parses a filter: levels, modules (`hyper`) and levels of modules (`quipu_net=debug`), separated
/// by commas.
fn filter(level: &str) -> Result<EnvFilter, LogError> {
    // Filters for spans have their own syntax, which contains commas and equals signs.
    let parts = match level.contains('[') {
        true => Ok(level.to_string()),
        false => level
            .split(',')
            .map(directive)
            .collect::<Result<Vec<String>, FilterError>>()
            .map(|all| all.join(",")),
    };

    let filter = parts.and_then(|parts| EnvFilter::try_new(parts).map_err(FilterError::Syntax));
    filter.map_err(|cause| LogError::InvalidFilter { level: level.to_string(), cause })
}

/// Checks one part of the filter, and spells its level as the library does.
fn directive(part: &str) -> Result<String, FilterError> {
    let (of, word) = part.rsplit_once('=').map_or((None, part), |(of, word)| (Some(of), word));
    let word = word.trim();
    let is_known =
        LEVELS.iter().any(|level| word.eq_ignore_ascii_case(level)) || word.parse::<u8>().is_ok();
    let word = if word.eq_ignore_ascii_case("warning") { "warn" } else { word };

    match (of, meant(word)) {
        _ if is_known || word.is_empty() => {}
        (_, Some(meant)) => {
            return Err(FilterError::MisspeltLevel { word: word.to_string(), meant });
        }
        (Some(_), None) => return Err(FilterError::UnknownLevel { word: word.to_string() }),
        // A module without a level: everything in it is logged.
        (None, None) => {}
    }

    Ok(of.map_or_else(|| word.to_string(), |of| format!("{of}={word}")))
}

/// Returns the level that a word probably stands for. A misspelt level would otherwise count as a
/// module, and turn off all other logs.
fn meant(word: &str) -> Option<&'static str> {
    let word = word.to_ascii_lowercase();
    let foreign = FOREIGN.iter().find(|(name, _)| *name == word).map(|(_, level)| *level);
    foreign.or_else(|| nearest(&word, LEVELS).filter(|_| word != LIKE_A_LEVEL))
}

/// The reason why logging cannot start.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LogError {
    #[error("cannot start logging: {cause}")]
    Start { cause: TryInitError },
    #[error(
        "--log-level {level}: {cause}; expected error, warn, info, debug or trace, or by part, as \
         in info,quipu_net=debug"
    )]
    InvalidFilter { level: String, cause: FilterError },
}

/// The mistake in a filter.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FilterError {
    #[error("'{word}' is no level; did you mean '{meant}'?")]
    MisspeltLevel { word: String, meant: &'static str },
    #[error("'{word}' is no level")]
    UnknownLevel { word: String },
    #[error(transparent)]
    Syntax(tracing_subscriber::filter::ParseError),
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(level: &str) -> Result<String, String> {
        filter(level).map(|filter| filter.to_string()).map_err(|error| error.to_string())
    }

    #[test]
    fn log_levels_are_case_insensitive() {
        assert_eq!(read("warning"), Ok("warn".into()));
        assert_eq!(read("WARN"), read("warn"));
        assert_eq!(read("info,quipu_net=WARNING"), read("info,quipu_net=warn"));
        for good in ["off", "info,", "3", "info, hyper", "[request{id=a}]=debug"] {
            assert!(read(good).is_ok(), "{good}");
        }
    }

    #[test]
    fn log_level_may_name_a_module_alone() {
        for part in ["quipu_net", "hyper", "tokio", "mio", "h2", "tracing", "tokio::net", "rustls"]
        {
            assert_eq!(read(part), read(&format!("{part}=trace")), "{part}");
            assert!(read(&format!("info,{part}")).is_ok(), "{part}");
        }
    }

    #[test]
    fn loggers_begin_with_the_levels_of_the_flag() {
        let initial = read("warn,quipu_net::peer=debug,hyper,[request]=info").unwrap();
        let mut levels = levels_of(&initial);
        let of = |levels: &LogLevels, name| levels.effective().find(|(n, _)| *n == name).unwrap().1;

        let names = [ROOT, "quipu_net", "quipu_net.peer", "hyper"];
        assert_eq!(names.map(|name| of(&levels, name)), ["WARN", "WARN", "DEBUG", "TRACE"]);
        assert_eq!(of(&levels_of("hyper=info"), ROOT), "OFF");

        levels.alter("quipu_net", AlterOp::Set, Some("FATAL")).unwrap();
        let changed = with_levels(&initial, &levels).to_string();
        for part in ["warn", "quipu_net::dispatch=error", "quipu_net::peer=debug", "[request]=info"]
        {
            assert!(changed.split(',').any(|found| found == part), "no {part} in {changed}");
        }
    }

    #[test]
    fn no_level_switches_the_audit_log_off() {
        for level in ["off", "warn", "quipu=off", "quipu_audit=off"] {
            let subscriber =
                tracing_subscriber::registry().with(with_audit_log(filter(level).unwrap()));
            let is_logged = || tracing::enabled!(target: AUDIT_TARGET, tracing::Level::INFO);

            assert!(tracing::subscriber::with_default(subscriber, is_logged), "{level}");
        }
    }

    #[test]
    fn misspelt_log_level_gets_a_suggestion() {
        for (wrong, right) in [
            ("wran", "warn"),
            ("inof", "info"),
            ("eror", "error"),
            ("debgu", "debug"),
            ("Trase", "trace"),
            ("verbose", "debug"),
            ("info,quipu_net=wran", "warn"),
            ("wran,quipu_net=info", "warn"),
        ] {
            assert!(
                read(wrong).is_err_and(|why| why.contains(&format!("did you mean '{right}'?"))),
                "{wrong}"
            );
        }
        assert!(read("quipu_net=xyzzy").is_err_and(|why| why.contains("'xyzzy' is no level")));
    }
}
