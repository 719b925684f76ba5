//! Takes the names of topics out of a broker's problems, for a user who may not describe them.

use crate::health::code::Severity;
use crate::health::problem::Problem;

/// Returns a problem as a user may see it who lacks the right to describe some topics. A note that
/// might name one of them is left out.
pub fn redact(problem: Problem, may_describe: impl Fn(&str) -> bool) -> Option<Problem> {
    let is_shown = match &problem {
        Problem::Losses(losses) => {
            let mut losses = losses.clone();
            losses.partitions.retain(|(topic, _)| may_describe(topic));
            losses.descriptions.retain(|(topic, _)| topic.as_deref().is_none_or(&may_describe));
            return Some(Problem::Losses(losses));
        }

        Problem::DiskFull { .. }
        | Problem::LogFailing { .. }
        | Problem::LogDamaged { .. }
        | Problem::LogsUnassigned { .. }
        | Problem::CompactionStalled { .. }
        | Problem::DeadLettersBlocked { .. }
        | Problem::MoveStalled { .. }
        | Problem::LeaderLacksRecords { partition: Some(_), .. } => {
            problem.partitions().iter().all(|(topic, _)| may_describe(topic))
        }

        Problem::NoQuorum { .. }
        | Problem::NotRegistered { .. }
        | Problem::Fenced
        | Problem::CutOff
        | Problem::ClockWrong { .. }
        | Problem::DiskStalled
        | Problem::ScrubBehind
        | Problem::SettingsDiffer { .. }
        | Problem::CleanupPaused
        | Problem::InMaintenance { .. }
        | Problem::Decommissioning { .. }
        | Problem::LinkDown { .. }
        | Problem::AclsStale
        | Problem::RemoteReadOnly { .. }
        | Problem::RestorePointOld { .. }
        | Problem::Retired
        | Problem::RetiredNote
        | Problem::RackMissing { .. } => true,

        // Any topic may be in their texts.
        _ => false,
    };

    if is_shown {
        return Some(problem);
    }

    let code = problem.code();
    (code.severity() != Severity::Note).then(|| Problem::Redacted { code: code.name().to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::code::Code;
    use crate::health::losses::Losses;

    fn shown(problem: Problem) -> Option<Problem> {
        redact(problem, |topic| topic == "open")
    }

    #[test]
    fn problem_about_a_hidden_topic_keeps_only_its_code() {
        let damaged = |topic: &str| Problem::LogDamaged { partitions: vec![(topic.into(), 0)] };
        assert_eq!(shown(damaged("open")), Some(damaged("open")));

        let paths = vec!["secret-0.aside".to_owned()];
        for problem in [damaged("secret"), Problem::LogsSetAside { paths: paths.clone() }] {
            let redacted = shown(problem.clone()).unwrap();
            assert_eq!(redacted.code(), problem.code());
            assert!(!format!("{redacted:?}").contains("secret"));
        }
        assert_eq!(shown(Problem::RecordsSetAside { paths }), None);
    }

    #[test]
    fn losses_keep_their_counts() {
        let of = |topics: &[&str]| Losses {
            count: 2,
            partition_count: 2,
            partitions: topics.iter().map(|it| (it.to_string(), 0)).collect(),
            descriptions: topics.iter().map(|it| (Some(it.to_string()), it.to_string())).collect(),
            ..Losses::default()
        };

        let redacted = shown(Problem::Losses(of(&["open", "secret"]))).unwrap();
        assert_eq!(redacted, Problem::Losses(of(&["open"])));
        assert_eq!(redacted.code(), Code::RecordsLost);
    }
}
