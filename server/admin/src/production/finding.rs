//! The result of a check, with the command that mends it.

use quipu_base::text::list;

/// How a check has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// It has passed.
    Passed,
    /// The cluster could be safer, or may have a reason to differ.
    Warning,
    /// One failure can lose acknowledged records, or anybody can delete them.
    Failed,
}

/// What a check has found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// How bad it is.
    pub level: Level,
    /// What it is, and why it matters.
    pub text: String,
    /// What mends it. Only a check that has passed has nothing.
    pub remedies: Vec<Remedy>,
}

/// A step that mends a finding. Words in capitals stand for the operator's choice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// A command that talks to the cluster, without the flags that name the cluster.
    Run(String),
    /// A command on a broker's machine.
    Start {
        /// The command.
        command: String,
        /// Where and how it is run.
        place: String,
    },
}

impl Finding {
    pub(super) fn passed(text: impl Into<String>) -> Finding {
        Finding { level: Level::Passed, text: text.into(), remedies: Vec::new() }
    }

    pub(super) fn warning(text: impl Into<String>, remedy: Remedy) -> Finding {
        Finding { level: Level::Warning, text: text.into(), remedies: vec![remedy] }
    }

    pub(super) fn failed(text: impl Into<String>, remedy: Remedy) -> Finding {
        Finding { level: Level::Failed, text: text.into(), remedies: vec![remedy] }
    }
}

impl Remedy {
    /// Returns the command that sets a dynamic config for all brokers.
    pub(super) fn for_all_brokers(setting: &str) -> Remedy {
        Remedy::Run(format!(
            "quipu kafka kafka-configs --entity-type brokers --entity-default --alter --add-config {setting}"
        ))
    }

    /// Returns the restart of some brokers with further settings.
    pub(super) fn restart(brokers: &[i32], settings: &[&str]) -> Remedy {
        let flags: String = settings.iter().map(|setting| format!(" --set {setting}")).collect();
        let order = if brokers.len() > 1 { ", one at a time" } else { "" };

        Remedy::Start {
            command: format!("quipu serve{flags}"),
            place: format!("restart {} with this added{order}", named(brokers)),
        }
    }

    /// Returns the start of a further broker.
    pub(super) fn add_broker() -> Remedy {
        Remedy::Start {
            command:
                "quipu serve --config FILE --node-id ID --join VOTER:9192 --peer-listen HOST:9192"
                    .into(),
            place: "on a new machine, with the settings of the others and its own broker.rack; \
                    see docs/guides/scaling.md"
                .into(),
        }
    }
}

/// Returns the findings, or else that the check has passed.
pub(super) fn or_passed(findings: impl IntoIterator<Item = Finding>, text: &str) -> Vec<Finding> {
    let findings = Vec::from_iter(findings);

    if findings.is_empty() { vec![Finding::passed(text)] } else { findings }
}

/// Names brokers: `broker 1`, `brokers 1,2`.
pub(super) fn named(brokers: &[i32]) -> String {
    format!("broker{} {}", if brokers.len() == 1 { "" } else { "s" }, list(brokers))
}
