//! The compatibility levels and the modes.

/// Which versions of a subject must be able to read each other's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Level {
    /// The new schema reads what earlier ones have written.
    pub(crate) is_backward: bool,
    /// Earlier schemas read what the new one writes.
    pub(crate) is_forward: bool,
    /// All versions count, and not only the latest.
    pub(crate) is_transitive: bool,
}

/// Which changes a subject accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr, strum::EnumString)]
#[strum(serialize_all = "UPPERCASE", ascii_case_insensitive)]
pub(crate) enum Mode {
    ReadWrite,
    ReadOnly,
    /// As the global mode, it also holds for subjects with a mode of their own.
    #[strum(serialize = "READONLY_OVERRIDE")]
    ReadOnlyOverride,
    /// New schemas bring their ids, and are not checked for compatibility.
    Import,
}

impl Level {
    /// The level of a new registry.
    pub const BACKWARD: Level =
        Level { is_backward: true, is_forward: false, is_transitive: false };

    /// Reads a name, in any case.
    pub fn parse(name: &str) -> Option<Level> {
        let name = name.to_ascii_uppercase();
        let direction = name.strip_suffix("_TRANSITIVE");

        let (is_backward, is_forward) = match direction.unwrap_or(&name) {
            "NONE" if direction.is_none() => (false, false),
            "BACKWARD" => (true, false),
            "FORWARD" => (false, true),
            "FULL" => (true, true),
            _ => return None,
        };
        Some(Level { is_backward, is_forward, is_transitive: direction.is_some() })
    }

    pub(crate) fn name(self) -> String {
        let direction = match (self.is_backward, self.is_forward) {
            (false, false) => "NONE",
            (true, false) => "BACKWARD",
            (false, true) => "FORWARD",
            (true, true) => "FULL",
        };

        [direction, if self.is_transitive { "_TRANSITIVE" } else { "" }].concat()
    }
}

impl Mode {
    pub(crate) fn parse(name: &str) -> Option<Mode> {
        name.parse().ok()
    }

    pub(crate) fn name(self) -> &'static str {
        self.into()
    }
}
