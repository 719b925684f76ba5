//! The feature level of the metadata: raising it, refusing a level that a broker cannot read, and
//! telling clients of it (KIP-584).

use crate::broker::Broker;
use crate::broker::cluster::Cluster;
use crate::broker::interface::{Caller, Effect};
use crate::broker::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::cluster::api_error::ApiError;
use crate::cluster::features::FeatureLevel;
use crate::cluster::records::MetadataRecord;
use crate::ids::BrokerId;
use crate::quoted::quoted;
use crate::record::check::Itself;
use crate::wire::api_versions::{Feature, features};
use crate::wire::error::ErrorCode;
use crate::wire::messages::update_features::{
    FeatureUpdateKey, UpdatableFeatureResult, UpdateFeaturesRequest, UpdateFeaturesResponse,
};

impl Cluster {
    /// Returns the newest level that all brokers with a report support, and a registered broker
    /// without a report, if there is one.
    pub(crate) fn supported_by_all(&self) -> (FeatureLevel, Option<BrokerId>) {
        let Some(active) = &self.active else { return (FeatureLevel::FIRST, None) };
        let mut level = self.supports;
        let mut silent = None;
        for (id, registration) in self.controller.draft().brokers() {
            match active.reports.get(id).filter(|(run, _)| *run == registration.incarnation) {
                Some((_, report)) => level = level.min(report.supports),
                None => silent = Some(*id),
            }
        }
        (level, silent)
    }

    /// Checks that all brokers of the cluster support transactions. Clients retry the error: a new
    /// cluster enables them as soon as its brokers are registered.
    pub(crate) fn check_transactions(&self) -> Result<(), ApiError> {
        if self.is_alone() || self.image().level() >= FeatureLevel::TRANSACTIONS {
            return Ok(());
        }
        let why = format!(
            "transactions need quipu.feature.level {}, which is set once all brokers run a \
             release that has it",
            FeatureLevel::TRANSACTIONS
        );
        Err((ErrorCode::COORDINATOR_NOT_AVAILABLE, why))
    }

    /// Checks the same for the consumer protocol.
    pub(crate) fn check_consumer_groups(&self) -> Result<(), ApiError> {
        match self.is_alone() || self.image().level() >= FeatureLevel::CONSUMER_GROUPS {
            true => Ok(()),
            false => Err((
                ErrorCode::COORDINATOR_NOT_AVAILABLE,
                "Not all brokers support this yet; finish the upgrade first.".into(),
            )),
        }
    }

    /// Checks that this release supports the feature level that a record raises the metadata to.
    pub(crate) fn check_feature_level(&self, record: &MetadataRecord) -> Result<(), String> {
        match record {
            MetadataRecord::FeatureLevelRaised { level } if *level > self.supports => Err(format!(
                "the metadata of this cluster has feature level {level}, but this release \
                 supports only levels up to {}: start the release that the other brokers run",
                self.supports
            )),
            _ => Ok(()),
        }
    }

    /// Returns the feature levels that connections report for this broker.
    pub(crate) fn itself(&self) -> Itself {
        Itself {
            feature_level: self.controller.image().level().0,
            supported_level: self.supports.0,
            transactions: self.check_transactions().is_ok(),
        }
    }

    /// Returns why a feature cannot have the requested level (Kafka:
    /// `FeatureControlManager.updateFeature`).
    fn refuse_update(
        &self,
        FeatureUpdateKey { feature, max_version_level: asked, .. }: &FeatureUpdateKey,
    ) -> Option<String> {
        let me = self.me;
        let mut itself = self.itself();
        itself.feature_level = self.controller.draft().level().0;
        let why = match features(&itself).into_iter().find(|known| known.name == feature) {
            None => format!("Local controller {me} does not support this feature."),
            Some(Feature { min, max, .. }) if !(min..=max).contains(asked) => {
                format!("Local controller {me} only supports versions {min}-{max}")
            }
            Some(Feature { level, .. }) if level == *asked => return None,
            Some(Feature { level, .. }) if *asked < level => {
                format!("It is at {level}, and no feature of this cluster can be downgraded.")
            }
            Some(Feature { level, .. }) => {
                format!(
                    "It is at {level}, and is raised automatically once every broker supports the \
                     next version."
                )
            }
        };
        Some(format!("Invalid update version {asked} for feature {}. {why}", quoted(feature)))
    }

    /// Raises the feature level, as the active controller, once every registered broker supports a
    /// later one.
    pub(crate) fn raise_feature_level(&mut self, logs: &mut Logs, step: &mut StepContext) {
        let (level, blocked_by) = self.supported_by_all();
        let now = self.controller.draft().level();
        if level > now && blocked_by.is_none() {
            step.info(format!(
                "every broker supports feature level {level}: it is raised from {now}"
            ));
            self.decide(logs, step, vec![MetadataRecord::FeatureLevelRaised { level }]);
        }
    }

    /// Raises the feature level of a new cluster before its first broker registers, if all voters
    /// run this release. Otherwise a broker that dies between its registration and its first report
    /// would hold the level back, and with it the comparison of logs after a crash.
    pub(crate) fn set_first_feature_level(&mut self, logs: &mut Logs, step: &mut StepContext) {
        if self.is_alone() || !self.controller.draft().brokers().is_empty() {
            return;
        }

        let protocol = self.supports.oldest_protocol();
        let is_current =
            |voter: &BrokerId| *voter == self.me || self.greetings.reads(*voter, protocol);
        if self.config.voters.keys().all(is_current) && self.greetings.all_read(protocol) {
            self.raise_feature_level(logs, step);
        }
    }

    /// Applies a committed feature level: brokers of older releases are refused from now on.
    pub(crate) fn feature_level_changed(&mut self, step: &mut StepContext) {
        self.rules_stale = true;
        let oldest = self.image().level().oldest_protocol();
        step.out.push(Effect::OldestProtocol(oldest));
    }

    /// Handles UpdateFeatures. Operators cannot set any level: the active controller raises the
    /// only one that can change. A request for the current levels succeeds, and any other is
    /// refused with the reason.
    pub(crate) fn update_features(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        to: Caller,
        request: UpdateFeaturesRequest,
    ) {
        let refused = request.feature_updates.iter().find_map(|update| self.refuse_update(update));
        let response = match refused {
            Some(why) => UpdateFeaturesResponse {
                error_code: ErrorCode::INVALID_UPDATE_VERSION,
                error_message: Some(format!(
                    "The update failed for all features since the following feature had an error: \
                     {why}"
                )),
                ..Default::default()
            },
            None => UpdateFeaturesResponse {
                error_message: None,
                results: request.feature_updates.into_iter().map(updated).collect(),
                ..Default::default()
            },
        };
        self.decide_and_answer(logs, step, Vec::new(), to, response.into());
    }
}

impl Broker {
    /// Limits the feature level that the broker supports, as in an earlier release. For tests of
    /// clusters with two releases.
    #[must_use]
    pub fn supporting(mut self, level: FeatureLevel) -> Broker {
        self.cluster.supports = level;
        self
    }
}

fn updated(update: FeatureUpdateKey) -> UpdatableFeatureResult {
    UpdatableFeatureResult { feature: update.feature, error_message: None, ..Default::default() }
}
