//! The macro behind the message tables. Each structure is one table, from which its code is
//! generated.
//!
//! A line is `name: type, versions, null versions, tag number, default value => ignorable;`.
//! Everything after the versions is optional. Lines with a tag come after those without, in the
//! order of their tags. `named "new_name"`, before the `=>`, is for a field that Kafka has renamed.
//!
//! If a version lacks a field that is set, encoding fails, as in Kafka. A field at its default or
//! marked `ignorable` is dropped instead. `=> dropped` has the same effect as `ignorable`. It marks
//! fields that Kafka's definitions do not call ignorable, but that Kafka's broker only sets in
//! versions that have them. Old clients can do without them.

/// Generates the structures with Kafka's defaults, their encoding and decoding, and their schema as
/// text.
macro_rules! messages {
    ($(
        $(#[$doc:meta])*
        struct $name:ident {
            $(
                $field:ident: $ty:ty $(as $kind:ident)?, $versions:expr
                $(, null $null:expr)? $(, tag $tag:literal)? $(, default $default:expr)?
                $(, named $kafka_name:literal)? $(=> $ignorable:ident)?;
            )*
        }
    )*) => {$(
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq)]
        pub struct $name {
            $(pub $field: $ty,)*
        }

        impl Default for $name {
            fn default() -> Self {
                Self { $($field: messages!(@default $($default)?),)* }
            }
        }

        impl $crate::wire::field::Field for $name {
            const KIND: &'static str = "struct";

            #[inline]
            fn min_size(at: $crate::wire::field_context::At) -> usize {
                let mut bytes = usize::from(at.flexible);
                $(messages!(@untagged $($tag)? {
                    if ($versions).contains(&at.version) {
                        bytes += <$ty as $crate::wire::field::Field>::min_size(at);
                    }
                });)*
                bytes
            }

            fn read(
                input: &mut $crate::wire::reader::Reader<'_>,
                at: $crate::wire::field_context::At,
            ) -> Result<Self, $crate::wire::fault::WireError> {
                let mut this = Self::default();
                $(messages!(@untagged $($tag)? {
                    if ($versions).contains(&at.version) {
                        let at = at.null(false $(|| ($null).contains(&at.version))?);
                        let read = $crate::wire::field::Field::read(input, at);
                        this.$field = messages!(@try read, $name.$field);
                    }
                });)*

                if at.flexible {
                    let read = input.tags(&mut |_tag, _input| {
                        $(messages!(@tagged $($tag)? {
                            if messages!(@tag $($tag)?) == Some(_tag) && ($versions).contains(&at.version) {
                                let at = at.null(false $(|| ($null).contains(&at.version))?);
                                let read = $crate::wire::field::Field::read(_input, at);
                                this.$field = messages!(@try read, $name.$field);
                                return Ok(true);
                            }
                        });)*
                        Ok(false)
                    });
                    read.map_err(|error| error.at(stringify!($name), "tagged fields"))?;
                }
                Ok(this)
            }

            fn write(
                &self,
                out: &mut $crate::wire::out::Out,
                at: $crate::wire::field_context::At,
            ) -> Result<(), $crate::wire::fault::WireError> {
                $(
                    if ($versions).contains(&at.version) {
                        messages!(@untagged $($tag)? {
                            let at = at.null(false $(|| ($null).contains(&at.version))?);
                            let written = $crate::wire::field::Field::write(&self.$field, out, at);
                            messages!(@try written, $name.$field);
                        });
                    } else if messages!(@keep $($ignorable)?) && !messages!(@is_default self.$field, $ty $(, $default)?) {
                        let fault = $crate::wire::fault::Fault::NotInVersion(at.version);
                        return Err($crate::wire::fault::WireError::from(fault)
                            .at(stringify!($name), stringify!($field)));
                    }
                )*

                if at.flexible {
                    let set = 0 $(+ messages!(@tagged $($tag)? {
                        u32::from(($versions).contains(&at.version)
                            && !messages!(@is_default self.$field, $ty $(, $default)?))
                    } else 0))*;
                    out.uvarint(set);

                    $(messages!(@tagged $($tag)? {
                        if let Some(tag) = messages!(@tag $($tag)?)
                            && ($versions).contains(&at.version)
                            && !messages!(@is_default self.$field, $ty $(, $default)?)
                        {
                            let at = at.null(false $(|| ($null).contains(&at.version))?);
                            let written = out.tagged(tag, |out| $crate::wire::field::Field::write(&self.$field, out, at));
                            messages!(@try written, $name.$field);
                        }
                    });)*
                }
                Ok(())
            }

            fn rows(rows: &mut $crate::wire::schema_rows::Rows, at: $crate::wire::field_context::At) {
                $(
                    if ($versions).contains(&at.version) {
                        let row = $crate::wire::schema_rows::Row {
                            name: messages!(@name $field $(, $kafka_name)?),
                            kind: messages!(@kind $ty $(, $kind)?),
                            array: <$ty as $crate::wire::field::Field>::ARRAY,
                            nullable: false $(|| ($null).contains(&at.version))?,
                            tag: messages!(@tag $($tag)?),
                        };
                        rows.field(&row, <$ty as $crate::wire::field::Field>::rows, at);
                    }
                )*
            }
        }

        impl $crate::wire::field::Nullable for $name {
            fn min_size_or_null(_at: $crate::wire::field_context::At) -> usize {
                1
            }
            fn read_or_null(
                input: &mut $crate::wire::reader::Reader<'_>,
                at: $crate::wire::field_context::At,
            ) -> Result<Option<Self>, $crate::wire::fault::WireError> {
                $crate::wire::field::read_structure(input, at)
            }
            fn write_or_null(
                value: Option<&Self>,
                out: &mut $crate::wire::out::Out,
                at: $crate::wire::field_context::At,
            ) -> Result<(), $crate::wire::fault::WireError> {
                $crate::wire::field::write_structure(value, out, at)
            }
        }
    )*};
    // There are thousands of fields. Dead code and a closure for each would make this package
    // slower to compile, and all others wait for it.
    (@tagged $tag:literal $code:block $(else $other:literal)?) => { $code };
    (@tagged $code:block) => {};
    (@tagged $code:block else $other:literal) => { $other };
    (@untagged $tag:literal $code:block) => {};
    (@untagged $code:block) => { $code };
    (@try $result:ident, $name:ident.$field:ident) => {
        match $result {
            Ok(value) => value,
            Err(error) => return Err(error.at(stringify!($name), stringify!($field))),
        }
    };
    (@name $field:ident) => { stringify!($field) };
    (@name $field:ident, $kafka_name:literal) => { $kafka_name };
    (@default) => { Default::default() };
    (@default $default:expr) => { $default };
    (@is_default $value:expr, $ty:ty) => { $value == <$ty>::default() };
    (@is_default $value:expr, $ty:ty, $default:expr) => { $value == $default };
    (@tag) => { None::<u32> };
    (@tag $tag:literal) => { Some($tag) };
    (@keep) => { true };
    (@keep ignorable) => { false };
    (@keep dropped) => { false };
    (@kind $ty:ty) => { <$ty as $crate::wire::field::Field>::KIND };
    (@kind $ty:ty, $kind:ident) => { stringify!($kind) };
}

pub(crate) use messages;
