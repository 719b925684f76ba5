//! The commands of operators in scenarios with several brokers.
//!
//! | line | what it does |
//! |---|---|
//! | `backup 1` | replaces the disk of a broker that is down by its copy |
//! | `backup-over 1` | copies that copy over the files that are on the disk |
//! | `unmount 1`, `mount 1` | puts an empty disk in place of that of a broker that is down; puts its own disk back |
//! | `voters` | prints the voters, by the committed metadata of each broker |
//! | `clock 1 ahead=864000000` | sets the wall clock of a machine ahead by so many ms |
//! | `release 1 old`, `release 1 new` | gives a broker that is down the previous release, or this one |
//! | `unlinked 1 at=2,3` | tells brokers that their streams to broker 1 are gone |
//! | `use t` | asks where a topic is, which creates the topic on first use |
//! | `use-group g` | asks who coordinates a group, which creates the topic of group offsets on first use |
//! | `add-voter 4`, `remove-voter 3` | asks to add or remove a voter |
//! | `unregister 3` | asks to unregister a broker |
//!
//! After `backup` and `backup-over`, claims excuse only the loss of data that no other broker has.

use quipu_metadata::cluster::features::FeatureLevel;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::messages::add_raft_voter::AddRaftVoterRequest;
use quipu_protocol::wire::messages::find_coordinator::FindCoordinatorRequest;
use quipu_protocol::wire::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use quipu_protocol::wire::messages::remove_raft_voter::RemoveRaftVoterRequest;
use quipu_protocol::wire::messages::unregister_broker::UnregisterBrokerRequest;

use super::cluster_commands::named;
use super::{Cluster, status_table};
use crate::disk::SimDisk;
use crate::scenarios::arguments::Arguments;

impl Cluster {
    pub(super) fn of_operators(&mut self, arguments: &Arguments<'_>) -> bool {
        match arguments.words[0] {
            "clock" => {
                let ahead_ms = arguments.number("ahead", 0);
                named(arguments).into_iter().for_each(|at| self.nodes[at].ahead_ms = ahead_ms);
            }
            "backup" | "mount" => {
                self.replace(arguments, "its disk is another copy", SimDisk::roll_back)
            }
            "backup-over" => {
                self.replace(arguments, "a copy is laid over its disk", SimDisk::copy_back)
            }
            "unmount" => {
                self.replace(arguments, "its disk is not mounted", SimDisk::unmount);
                for at in named(arguments) {
                    self.nodes[at].wipes += 1;
                    self.watch.wiped(at);
                }
            }
            "voters" => self.told.extend(status_table::voters(&self.nodes)),
            "release" => named(arguments).into_iter().for_each(|at| {
                assert!(self.nodes[at].process.is_none(), "only a broker that is down is upgraded");
                let is_old = arguments.words.contains(&"old");
                self.nodes[at].supports =
                    if is_old { FeatureLevel::OLDEST } else { FeatureLevel::NEWEST };
            }),
            "unlinked" => {
                let from = BrokerId(named(arguments)[0] as i32 + 1);
                let at = arguments.list("at").expect("who finds out, as at=2");
                at.into_iter().for_each(|id| self.unlink(id as usize - 1, from));
            }
            _ => return self.of_administrators(arguments),
        }
        true
    }

    fn of_administrators(&mut self, arguments: &Arguments<'_>) -> bool {
        match arguments.words[0] {
            "add-voter" => {
                self.call(
                    arguments,
                    AddRaftVoterRequest { voter_id: first(arguments), ..Default::default() },
                );
            }
            "remove-voter" => {
                self.call(
                    arguments,
                    RemoveRaftVoterRequest { voter_id: first(arguments), ..Default::default() },
                );
            }
            "use" => {
                let topic = MetadataRequestTopic {
                    name: Some(arguments.words[1].into()),
                    ..Default::default()
                };
                let topics = Some(vec![topic]);
                let create = MetadataRequest {
                    topics,
                    allow_auto_topic_creation: true,
                    ..Default::default()
                };
                self.call(arguments, create);
            }
            "use-group" => {
                let coordinator_keys = vec![arguments.words[1].into()];
                self.call(
                    arguments,
                    FindCoordinatorRequest { coordinator_keys, ..Default::default() },
                );
            }
            "unregister" => {
                self.call(arguments, UnregisterBrokerRequest { broker_id: first(arguments) })
            }
            _ => return false,
        }
        true
    }

    /// Replaces what is on the disks of brokers that are down. Only data that no other broker has
    /// may be missing afterwards.
    fn replace(&mut self, arguments: &Arguments<'_>, what: &str, replace: fn(&SimDisk)) {
        for at in named(arguments) {
            assert!(
                self.nodes[at].process.is_none(),
                "only the disk of a broker that is down is replaced"
            );
            replace(&self.nodes[at].disk);
            self.watch.aged(at);
            self.told.push(format!("{} | {what}", at + 1));
        }
    }
}

fn first(arguments: &Arguments<'_>) -> i32 {
    named(arguments)[0] as i32 + 1
}
