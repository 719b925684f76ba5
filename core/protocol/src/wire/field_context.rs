//! The version and the flags that decide how a field is encoded.

/// The context of a field: the message's version, whether that version is flexible (KIP-482), and
/// whether the field may be null.
#[derive(Clone, Copy, Debug)]
pub(crate) struct At {
    pub(crate) version: i16,
    pub(crate) flexible: bool,
    pub(crate) nullable: bool,
}

impl At {
    pub(crate) fn new(version: i16, flexible: bool) -> At {
        At { version, flexible, nullable: false }
    }

    #[inline]
    pub(crate) fn null(self, nullable: bool) -> At {
        At { nullable, ..self }
    }
}
