//! Each fault as a sentence, for those who read a recorded run.

use super::fault::{Blow, Fault};
use super::mistake::Mistake;
use crate::world::network::Weather;

/// Says what a fault does.
pub(crate) fn describe(fault: &Fault) -> String {
    let name = fault.name();
    match *fault {
        Fault::Kill { server, down_ms }
        | Fault::PowerLoss { server, down_ms }
        | Fault::Stop { server, down_ms }
        | Fault::FailSync { server, down_ms, .. }
        | Fault::FailWrite { server, down_ms, .. }
        | Fault::Wipe { server, down_ms } => {
            format!("broker {}: {name}, and {down_ms} ms until its restart", id(server))
        }
        Fault::CrashWriting { server, power, down_ms, .. }
        | Fault::CrashRecovering { server, power, down_ms, .. }
        | Fault::CrashCheckpointing { server, power, down_ms, .. } => {
            let how = if power { " (a power loss)" } else { "" };
            format!("broker {}: {name}{how}, and {down_ms} ms until its restart", id(server))
        }
        Fault::Pause { server, ms }
        | Fault::Full { server, ms, .. }
        | Fault::SlowCleaner { server, ms, .. }
        | Fault::Stall { server, ms }
        | Fault::FailReads { server, ms, .. }
        | Fault::FailOpens { server, ms }
        | Fault::Volume { server, ms, .. } => format!("broker {}: {name} for {ms} ms", id(server)),
        Fault::SlowDisk { server, times, ms } => {
            format!("broker {}: its disk takes {times} times as long for {ms} ms", id(server))
        }
        Fault::Flip { server, .. }
        | Fault::FlipRecord { server, .. }
        | Fault::BetrayWrite { server, .. } => {
            format!("broker {}: a {name} on its disk", id(server))
        }
        Fault::LoseTails { .. } => {
            "all brokers are killed, and all replicas of a partition but one lose records".into()
        }
        Fault::RollBack { server, ms, .. } => older_data(server, ms),
        Fault::Jump { server, by_ms } => clock_jump(server, by_ms),
        Fault::Cut { user, server, up, down, ms } => {
            let way = direction(up, down);
            format!("client {user} loses all packets {way} broker {} for {ms} ms", id(server))
        }
        Fault::Reset { user, server, .. } => {
            format!("the connections of client {user} to broker {} are reset", id(server))
        }
        Fault::KillUser { user, down_ms } => format!("client {user} is killed for {down_ms} ms"),
        Fault::Storm { ref weather, ms } => storm(weather, ms),
        Fault::Part { ref ways, ms, .. } => {
            let ways: Vec<String> =
                ways.iter().map(|(from, to)| format!("{}→{}", id(*from), id(*to))).collect();
            format!("{name} for {ms} ms: no packets pass {}", ways.join(", "))
        }
        Fault::ResetPeers { one, other, .. } => {
            format!("the connections between brokers {} and {} are reset", id(one), id(other))
        }
        Fault::SlowPath { from, to, by_us, ms } => format!(
            "for {ms} ms, messages from broker {} to broker {} take {} ms longer",
            id(from),
            id(to),
            by_us.div_ceil(1_000)
        ),
        Fault::AllDown { power, down_ms } => {
            let how = if power { "lose power" } else { "are killed" };
            format!("all brokers {how}, and restart after about {down_ms} ms")
        }
        Fault::Triggered { on, .. } => format!("{name}, triggered by {on:?}"),
        Fault::StrikeLeader { blow, ms } => {
            format!("the active controller {} for {ms} ms", effect_of(blow))
        }
        Fault::Mistake(ref mistake) => of_mistake(mistake),
    }
}

fn of_mistake(mistake: &Mistake) -> String {
    match *mistake {
        Mistake::OlderCopy { server, ms, .. } => older_data(server, ms),
        Mistake::WrongClock { server, by_ms } => clock_jump(server, by_ms),
        Mistake::ShorterList { server, lacks, .. } => {
            format!("broker {} restarts with a list of voters that lacks {}", id(server), id(lacks))
        }
        Mistake::CopyDirectories { ref servers, .. } => {
            format!("{} brokers go on with copies of their directories", servers.len())
        }
        Mistake::LoseMajority { .. } => {
            "most voters lose their disks, and an operator recovers the quorum".into()
        }
        Mistake::Absence { server, ms } => {
            format!("broker {} is kept away for {ms} ms", id(server))
        }
        Mistake::BackUp { server, .. } => format!("broker {} is backed up", id(server)),
        Mistake::RestoreBackups { .. } => "all brokers start on their backups".into(),
        Mistake::TryBackup { server, .. } => {
            format!("a backup of broker {} is started beside it", id(server))
        }
        Mistake::NeedlessRecovery { server, .. } => {
            format!("broker {} restarts with --recover-quorum", id(server))
        }
        Mistake::CopyInTwoPasses { server, .. } => {
            format!("the directory of broker {} is copied in two passes", server + 1)
        }
        Mistake::NeedlessSalvage { server, .. } => {
            format!("broker {} restarts with --salvage", id(server))
        }
        Mistake::DifferingSetting { server, config: (ref name, ref value), .. } => {
            format!("broker {} restarts with {name}={value}", id(server))
        }
        Mistake::LeftOutSettings { ref servers, ref names, .. } => {
            let ids: Vec<_> = servers.iter().map(|server| id(*server)).collect();
            format!("the brokers {ids:?} restart without {}", names.join(", "))
        }
        Mistake::ReplaceDisks { .. } => {
            "an operator replaces the disks of all brokers in turn".into()
        }
        Mistake::ReplaceBroker { old } => {
            format!("an operator replaces broker {} by one with another id", id(old))
        }
    }
}

fn older_data(server: usize, ms: u64) -> String {
    format!("broker {} will restart in {ms} ms with the data that it has now", id(server))
}

fn clock_jump(server: usize, by_ms: i64) -> String {
    format!("broker {}: its clock jumps by {by_ms} ms", id(server))
}

fn storm(weather: &Weather, ms: u64) -> String {
    let longest_ms = (weather.least_us + weather.spread_us).div_ceil(1_000);
    let lost = weather.lost_per_mille;

    format!("for {ms} ms, packets take up to {longest_ms} ms, and {lost} in 1,000 are lost")
}

fn direction(up: bool, down: bool) -> &'static str {
    match (up, down) {
        (true, false) => "to",
        (false, true) => "from",
        _ => "to and from",
    }
}

fn effect_of(blow: Blow) -> &'static str {
    match blow {
        Blow::Kill => "is killed",
        Blow::PowerLoss => "loses power",
        Blow::Pause => "is paused",
        Blow::Isolate => "is cut off",
        Blow::Mute => "cannot send",
        Blow::Deafen => "receives nothing",
    }
}

/// A plan counts brokers from 0, and their ids begin at 1.
fn id(server: usize) -> usize {
    server + 1
}

#[test]
fn fault_names_the_broker_of_the_picture() {
    assert_eq!(describe(&Fault::Pause { server: 0, ms: 70 }), "broker 1: pause for 70 ms");
}
