//! The topics in which coordinators store their state.

use quipu_base::topic_names;

/// A topic in which a coordinator stores its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StateTopic {
    /// `__consumer_offsets`, of the group coordinator.
    GroupOffsets,
    /// `__transaction_state`, of the transaction coordinator.
    Transactions,
    /// `__share_group_state`, of the share coordinator.
    ShareState,
}

impl StateTopic {
    /// All topics of coordinators.
    pub const ALL: [StateTopic; 3] =
        [StateTopic::GroupOffsets, StateTopic::Transactions, StateTopic::ShareState];

    /// Returns the topic with this name, or `None` if no coordinator stores its state there.
    pub fn named(name: &str) -> Option<StateTopic> {
        StateTopic::ALL.into_iter().find(|topic| topic.name() == name)
    }

    /// Returns the name of the topic.
    pub fn name(self) -> &'static str {
        match self {
            StateTopic::GroupOffsets => topic_names::GROUP_OFFSETS,
            StateTopic::Transactions => topic_names::TRANSACTION_STATE,
            StateTopic::ShareState => topic_names::SHARE_STATE,
        }
    }

    /// Returns what the topic stores, for messages.
    pub fn contents(self) -> &'static str {
        match self {
            StateTopic::GroupOffsets => "groups",
            StateTopic::Transactions => "transactional ids",
            StateTopic::ShareState => "share groups",
        }
    }
}
