//! Removes the custom options of a file. Other registries accept one that nothing defines, and no
//! option changes how a record is read.

use prost_reflect::prost_types::FileDescriptorProto;
use prost_reflect::{DynamicMessage, ReflectMessage, Value};

/// Returns a parsed file without the options whose names are in parentheses.
pub(super) fn without_custom_options(file: &FileDescriptorProto) -> FileDescriptorProto {
    let mut file = file.transcode_to_dynamic();
    remove_from(&mut file);

    file.transcode_to().expect("it has the type that it came from")
}

fn remove_from(message: &mut DynamicMessage) {
    for (field, value) in message.fields_mut() {
        match value {
            Value::List(options) if field.name() == "uninterpreted_option" => {
                options.retain(|option| !is_custom(option));
            }
            Value::List(items) => {
                items.iter_mut().filter_map(Value::as_message_mut).for_each(remove_from);
            }
            Value::Message(inner) => remove_from(inner),
            _ => {}
        }
    }
}

fn is_custom(option: &Value) -> bool {
    let is_extension = || {
        let name = option.as_message()?.get_field_by_name("name")?;
        name.as_list()?.first()?.as_message()?.get_field_by_name("is_extension")?.as_bool()
    };

    is_extension().unwrap_or(false)
}
