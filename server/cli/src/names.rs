//! The names of topics, groups and transactions, as an argument or with the flags of kcat and
//! Kafka's tools.

use std::fmt;
use std::ops::Deref;

use clap::Args;

/// One topic: `orders`, `-t orders` or `--topic orders`.
#[derive(Args, Debug)]
#[group(required = true, multiple = false)]
pub(crate) struct TopicName {
    /// The topic
    #[arg(value_name = "TOPIC")]
    name: Option<String>,
    /// The topic, with the same flag as in kcat and Kafka's tools
    #[arg(short = 't', long = "topic", value_name = "TOPIC")]
    flag: Option<String>,
}

/// One group: `billing`, `-g billing` or `--group billing`.
#[derive(Args, Debug)]
#[group(required = true, multiple = false)]
pub(crate) struct GroupName {
    /// The group
    #[arg(value_name = "GROUP")]
    name: Option<String>,
    /// The group, with the same flag as in Kafka's tools
    #[arg(short = 'g', long = "group", value_name = "GROUP")]
    flag: Option<String>,
}

/// One transactional id: `billing-1` or `--transactional-id billing-1`.
#[derive(Args, Debug)]
#[group(required = true, multiple = false)]
pub(crate) struct TransactionName {
    /// The transactional id
    #[arg(value_name = "ID")]
    name: Option<String>,
    /// The transactional id, with the same flag as in Kafka's tools
    #[arg(long = "transactional-id", value_name = "ID")]
    flag: Option<String>,
}

macro_rules! named {
    ($($type:ident)*) => {$(
        impl Deref for $type {
            type Target = String;

            fn deref(&self) -> &String {
                self.name.as_ref().or(self.flag.as_ref()).expect("one of both is required")
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self)
            }
        }
    )*};
}

named!(TopicName GroupName TransactionName);

#[cfg(test)]
mod tests {
    use clap::Parser;

    use crate::tools::Tool;

    #[derive(Parser)]
    struct Cli {
        #[command(subcommand)]
        _tool: Tool,
    }

    fn is_read(line: &str) -> bool {
        Cli::try_parse_from(line.split_whitespace()).is_ok()
    }

    #[test]
    fn topics_and_groups_are_arguments_or_flags() {
        for command in [
            "produce",
            "consume",
            "topic create",
            "topic delete",
            "topic describe",
            "topic alter -p 3",
            "group reset-offsets g --to earliest",
        ] {
            for flag in ["-t", "--topic"] {
                assert!(is_read(&format!("quipu {command} {flag} orders")), "{command} {flag}");
            }
        }
        for command in [
            "group describe",
            "group delete",
            "group reset-offsets -t t --to latest",
            "consume -t t",
        ] {
            for flag in ["-g", "--group"] {
                assert!(is_read(&format!("quipu {command} {flag} billing")), "{command} {flag}");
            }
        }
        for wrong in [
            "produce",
            "produce a -t b",
            "topic create",
            "topic delete",
            "group describe",
            "group delete",
        ] {
            assert!(!is_read(&format!("quipu {wrong}")), "{wrong}");
        }
    }

    #[test]
    fn bootstrap_has_the_usual_flag_names() {
        for flag in [
            "-b",
            "--bootstrap",
            "--bootstrap-server",
            "--bootstrap-servers",
            "--broker-list",
            "--brokers",
        ] {
            assert!(is_read(&format!("quipu topic list {flag} a:1,b")), "{flag}");
        }
    }

    #[test]
    fn flags_of_kcat_and_kafkas_console_tools_work() {
        for line in [
            "produce -b a -t t -p 0 -K \\t -k k -H a=b -z snappy -Z -l file",
            "produce --bootstrap-server a --topic t --compression-codec zstd \
             --request-required-acks 1",
            "consume -b a -t t -p 0 -o s@1700000000000 -c 5 -e -J",
            "consume --bootstrap-server a --topic t --from-beginning --max-messages 5",
            "consume --bootstrap-server a --topic t --partition 0 --offset latest",
            "topic create --bootstrap-server a --topic t --partitions 3 --replication-factor 1 \
             --config a=b --if-not-exists",
            "txn describe --bootstrap-server a --transactional-id x",
            "txn abort --bootstrap-server a --topic t --partition 0 --start-offset 5",
        ] {
            assert!(is_read(&format!("quipu {line}")), "{line}");
        }
    }
}
