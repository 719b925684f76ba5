//! The state of replicas at one moment.

use askama::Template;

/// The most groups that a row shows.
const GROUPS_IN_A_ROW: usize = 3;
/// The share of a bar that one missing record takes at least.
const LEAST_GAP: f64 = 0.03;

/// Brokers as columns, and partitions as rows.
#[derive(Debug, Default, PartialEq, Template)]
#[template(path = "picture.html")]
pub struct Picture {
    /// The columns.
    pub brokers: Vec<BrokerColumn>,
    /// The rows.
    pub partitions: Vec<PartitionRow>,
}

/// A broker.
#[derive(Debug, PartialEq)]
pub struct BrokerColumn {
    /// Its id.
    pub id: i32,
    /// Why it does not serve, in a word or two. `None` if it does.
    pub trouble: Option<&'static str>,
    /// Whether it is the active controller.
    pub is_controller: bool,
    /// Its buttons. They submit the page's form with the id `broker-controls`.
    pub controls: Vec<Control>,
}

/// A button of a broker.
#[derive(Debug, PartialEq)]
pub struct Control {
    /// Its text.
    pub label: &'static str,
    /// The URL to which it posts.
    pub action: String,
}

/// A partition.
#[derive(Debug, Default, PartialEq)]
pub struct PartitionRow {
    /// Its topic and its number.
    pub name: String,
    /// The URL that its name leads to.
    pub link: Option<String>,
    /// Its leader.
    pub leader: Option<i32>,
    /// Its leader epoch. Negative if it is not known.
    pub epoch: i32,
    /// Its log start offset.
    pub start: i64,
    /// Its high watermark, if that is known.
    pub high_watermark: Option<i64>,
    /// Its replicas.
    pub replicas: Vec<Replica>,
    /// The groups that read it. The first few are shown.
    pub groups: Vec<GroupPosition>,
}

/// A replica of a partition.
#[derive(Debug, PartialEq)]
pub struct Replica {
    /// Its broker.
    pub broker: i32,
    /// Its log end offset, or the last one that was seen if it is offline.
    pub end: Option<i64>,
    /// Whether it is in the ISR.
    pub is_in_sync: bool,
    /// Whether its broker does not serve it.
    pub is_offline: bool,
}

/// The committed offset of a group.
#[derive(Debug, PartialEq)]
pub struct GroupPosition {
    /// The id of the group.
    pub group: String,
    /// The URL that its name leads to.
    pub link: Option<String>,
    /// The offset.
    pub offset: i64,
}

/// How a replica is drawn.
struct Role {
    class: &'static str,
    label: &'static str,
}

/// How bad the state of a partition is, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Condition {
    /// It can be neither read nor written.
    NoLeader,
    /// A replica is not in sync.
    UnderReplicated,
    /// All replicas are in sync.
    Healthy,
}

impl Picture {
    fn has_groups(&self) -> bool {
        self.partitions.iter().any(|row| !row.groups.is_empty())
    }
}

impl Condition {
    /// Returns the condition of a partition with these numbers of replicas.
    pub fn of(has_leader: bool, in_sync: usize, replicas: usize) -> Condition {
        match has_leader {
            false => Condition::NoLeader,
            true if in_sync < replicas => Condition::UnderReplicated,
            true => Condition::Healthy,
        }
    }
}

impl PartitionRow {
    /// Returns how bad its state is.
    pub fn condition(&self) -> Condition {
        let in_sync = self.replicas.iter().filter(|replica| replica.is_in_sync).count();
        Condition::of(self.leader.is_some(), in_sync, self.replicas.len())
    }

    fn replica_on(&self, broker: &BrokerColumn) -> Option<&Replica> {
        self.replicas.iter().find(|replica| replica.broker == broker.id)
    }

    fn leads(&self, replica: &Replica) -> bool {
        self.leader == Some(replica.broker)
    }

    fn has_silent_leader(&self) -> bool {
        self.replicas.iter().any(|replica| replica.is_offline && self.leads(replica))
    }

    fn role(&self, replica: &Replica) -> Role {
        let (class, label) = match (replica.is_offline, self.leads(replica), replica.is_in_sync) {
            (true, true, _) => ("offline", "Leader, offline"),
            (true, false, _) => ("offline", "Offline"),
            (false, true, _) => ("leader", "Leader"),
            (false, false, true) => ("in-sync", "In sync"),
            (false, false, false) => ("behind", "Out of sync"),
        };
        Role { class, label }
    }

    fn shown_groups(&self) -> &[GroupPosition] {
        &self.groups[..self.groups.len().min(GROUPS_IN_A_ROW)]
    }

    fn lag(&self, group: &GroupPosition) -> Option<i64> {
        Some(self.high_watermark?.saturating_sub(group.offset).max(0))
    }

    fn end_width(&self, replica: &Replica) -> String {
        self.place(&replica.end.unwrap_or(self.start))
    }

    fn committed_width(&self, replica: &Replica) -> String {
        let end = replica.end.unwrap_or(self.start);
        self.place(&end.min(self.high_watermark.unwrap_or(end)))
    }

    /// Returns where an offset lies in a bar, as a percentage. The scale magnifies the end of the
    /// longest log, so that one missing record shows among millions.
    fn place(&self, offset: &i64) -> String {
        let ends = self.replicas.iter().filter_map(|replica| replica.end);
        let end = ends.chain(self.high_watermark).max().unwrap_or(self.start);
        let distance = |from: i64| end.saturating_sub(from).max(0) as f64;

        let missing = match (distance(*offset), distance(self.start)) {
            (_, 0.0) => 1.0,
            (0.0, _) => 0.0,
            (behind, whole) => (behind / whole).sqrt().clamp(LEAST_GAP, 1.0),
        };
        format!("{:.1}%", (1.0 - missing) * 100.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(end: i64) -> PartitionRow {
        let replica = Replica { broker: 1, end: Some(end), is_in_sync: true, is_offline: false };
        PartitionRow { leader: Some(1), replicas: vec![replica], ..PartitionRow::default() }
    }

    #[test]
    fn one_missing_record_shows_in_a_long_log() {
        let long = row(1_000_000_000);
        let places = [0, 999_999_999, 1_000_000_000].map(|offset| long.place(&offset));

        assert_eq!(places, ["0.0%", "97.0%", "100.0%"]);
        assert_eq!(row(0).place(&0), "0.0%");
        assert_eq!(row(i64::MAX).place(&i64::MIN), "0.0%");
    }

    #[test]
    fn names_stay_text_and_offsets_exact() {
        let mut row = row(i64::MAX);
        row.name = "<b>".into();
        row.groups.push(GroupPosition { group: "\"><i>".into(), link: None, offset: 0 });
        let broker = BrokerColumn { id: 1, trouble: None, is_controller: true, controls: vec![] };

        let html = Picture { brokers: vec![broker], partitions: vec![row] }.to_string();
        assert!(!html.contains("<b>") && !html.contains("<i>"), "{html}");
        assert!(html.contains("9223372036854775807"), "{html}");
    }
}
