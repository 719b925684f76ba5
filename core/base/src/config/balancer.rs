//! The configs of the balancer.

use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

use crate::config::settings::Settings;

/// The name of the config with the balancer's mode.
pub const BALANCER: &str = "quipu.balancer";

/// What the balancer does by itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum BalancerMode {
    /// It only empties the brokers that an operator decommissions.
    Off,
    /// It also makes plans, which an operator may apply.
    #[default]
    Advise,
    /// It carries its plans out.
    On,
}

/// The configs of the balancer. Those of the active controller count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BalancerConfig {
    /// `quipu.balancer`, if it is set.
    pub mode: Option<BalancerMode>,
    /// `quipu.balancer.interval.ms`.
    pub interval_ms: i64,
    /// `quipu.balancer.heal.after.ms`.
    pub heal_after_ms: i64,
    /// `quipu.balancer.disk.percent`.
    pub disk_percent: u64,
    /// `quipu.balancer.tolerance.bytes`.
    pub tolerance_bytes: u64,
    /// `quipu.balancer.moves.per.broker`.
    pub moves_per_broker: usize,
}

impl BalancerMode {
    /// Returns the value of the config for this mode.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

impl BalancerConfig {
    pub(super) fn new(settings: &Settings) -> BalancerConfig {
        let modes = [BalancerMode::Off, BalancerMode::Advise, BalancerMode::On];
        let named = settings.get(BALANCER);

        BalancerConfig {
            mode: modes.into_iter().find(|mode| named == Some(mode.name())),
            interval_ms: settings.number("quipu.balancer.interval.ms"),
            heal_after_ms: settings.number("quipu.balancer.heal.after.ms"),
            disk_percent: settings.number("quipu.balancer.disk.percent"),
            tolerance_bytes: settings.number("quipu.balancer.tolerance.bytes"),
            moves_per_broker: settings.number("quipu.balancer.moves.per.broker"),
        }
    }
}
