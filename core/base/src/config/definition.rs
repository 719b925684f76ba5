//! A row of a config table: the name of a config, its type, default, valid values and effect.

/// The default of a `Long` config that has no limit.
pub const FOREVER: &str = "9223372036854775807";

/// The type of a value, as Kafka's `ConfigDef.Type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `true` or `false`, in any case.
    Boolean = 1,
    /// Text.
    String = 2,
    /// 32 bits.
    Int = 3,
    /// 16 bits.
    Short = 4,
    /// 64 bits.
    Long = 5,
    /// A floating point number.
    Double = 6,
    /// A list, separated by commas.
    List = 7,
    /// The name of a Java class.
    Class = 8,
    /// Text that is never shown, such as a password.
    Password = 9,
}

impl Kind {
    /// Returns the type's number in DescribeConfigs (`ConfigEntry.ConfigType`, KIP-569).
    pub fn code(self) -> i8 {
        self as i8
    }
}

/// The valid values of a config, in addition to its type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Valid {
    /// All values.
    Any,
    /// Numbers that are at least this large.
    AtLeast(i64),
    /// Numbers in this range, both ends included.
    Between(i64, i64),
    /// -1, or a number in this range, both ends included.
    MinusOneOr(i64, i64),
    /// Numbers from 0 to 1.
    Fraction,
    /// One of these words.
    OneOf(&'static [&'static str]),
    /// A list of these words, each at most once.
    ListOf(&'static [&'static str]),
    /// Text with at least one character that is not a blank.
    NonEmpty,
    /// `*`, or a list of `partition:broker` (Kafka: `ThrottledReplicaListValidator`).
    ThrottledReplicas,
}

/// The effect of a config in Quipu.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigEffect {
    /// The config has an effect, and a change applies at once. A broker config of this kind can be
    /// altered while the broker runs.
    Live,
    /// The config has an effect, and is read once, when the broker starts.
    AtStart,
    /// A config of Kafka that is accepted, shown and ignored.
    Ignored,
}

/// A broker config whose value applies if a more specific config is not set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Synonym {
    /// The name of the broker config.
    pub name: &'static str,
    /// The factor that converts its value to the unit of the more specific config.
    pub scale: i64,
}

/// Returns a synonym in the same unit.
pub(crate) const fn same(name: &'static str) -> Synonym {
    Synonym { name, scale: 1 }
}

/// Returns a synonym in minutes, for a config in milliseconds.
pub(crate) const fn minutes(name: &'static str) -> Synonym {
    Synonym { name, scale: 60_000 }
}

/// Returns a synonym in hours, for a config in milliseconds.
pub(crate) const fn hours(name: &'static str) -> Synonym {
    Synonym { name, scale: 3_600_000 }
}

/// The definition of a config.
#[derive(Clone, Copy, Debug)]
pub struct ConfigDef {
    /// The name, as in Kafka's documentation.
    pub name: &'static str,
    /// The type.
    pub kind: Kind,
    /// The value if neither the config nor a synonym is set; `None` for Kafka's null.
    pub default: Option<&'static str>,
    /// The valid values.
    pub valid: Valid,
    /// The effect.
    pub effect: ConfigEffect,
    /// The configs whose value applies if this one is not set. The first one that is set counts.
    pub synonyms: &'static [Synonym],
    /// Values that Kafka accepts and Quipu does not, each with the reason.
    pub refused: &'static [(&'static str, &'static str)],
    /// Whether the config is described only if it is set. True for configs for tests and for those
    /// of old Kafka versions.
    pub hidden: bool,
    /// A description in one line.
    pub doc: &'static str,
}

/// Creates a row for a config that takes effect at once. The other methods refine it.
pub(crate) const fn def(name: &'static str, kind: Kind, default: &'static str) -> ConfigDef {
    ConfigDef {
        name,
        kind,
        default: Some(default),
        valid: Valid::Any,
        effect: ConfigEffect::Live,
        synonyms: &[],
        refused: &[],
        hidden: false,
        doc: "",
    }
}

/// Like [`def`], with null as the default.
pub(crate) const fn unset(name: &'static str, kind: Kind) -> ConfigDef {
    let mut row = def(name, kind, "");
    row.default = None;
    row
}

impl ConfigDef {
    pub(crate) const fn valid(mut self, valid: Valid) -> ConfigDef {
        self.valid = valid;
        self
    }

    pub(crate) const fn at_least(self, low: i64) -> ConfigDef {
        self.valid(Valid::AtLeast(low))
    }

    pub(crate) const fn at_start(mut self) -> ConfigDef {
        self.effect = ConfigEffect::AtStart;
        self
    }

    pub(crate) const fn ignored(mut self) -> ConfigDef {
        self.effect = ConfigEffect::Ignored;
        self
    }

    pub(crate) const fn hidden(mut self) -> ConfigDef {
        self.hidden = true;
        self
    }

    pub(crate) const fn from(mut self, synonyms: &'static [Synonym]) -> ConfigDef {
        self.synonyms = synonyms;
        self
    }

    pub(crate) const fn refuse(
        mut self,
        values: &'static [(&'static str, &'static str)],
    ) -> ConfigDef {
        self.refused = values;
        self
    }

    pub(crate) const fn doc(mut self, doc: &'static str) -> ConfigDef {
        self.doc = doc;
        self
    }

    /// Returns true if the value must never be shown.
    pub fn is_sensitive(&self) -> bool {
        self.kind == Kind::Password
    }
}
