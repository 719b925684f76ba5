//! The files of the plans that detect planted bugs. `quipu-sim run --plan` reads them, too.

use std::path::Path;

use serde_json::Value;

use crate::plan::Plan;

/// Reads a plan.
pub(super) fn read(path: &Path) -> Result<Plan, String> {
    let text = std::fs::read_to_string(path).map_err(|e| format!("{}: {e}", path.display()))?;
    serde_json::from_str(&text).map_err(|e| format!("{} is no plan: {e}", path.display()))
}

/// Writes a plan with one line for each broker, client and fault.
pub(super) fn write(path: &Path, plan: &Plan) -> Result<(), String> {
    let plan = serde_json::to_value(plan).expect("plain values");
    let fields = plan.as_object().expect("a plan is a struct");
    let fields: Vec<String> = fields.iter().map(|(name, value)| field(name, value)).collect();

    std::fs::write(path, format!("{{\n{}\n}}\n", fields.join(",\n")))
        .map_err(|e| format!("{}: {e}", path.display()))
}

fn field(name: &str, value: &Value) -> String {
    match value {
        Value::Array(items) if !items.is_empty() => {
            let lines: Vec<String> = items.iter().map(|item| format!("    {item}")).collect();
            format!("  \"{name}\": [\n{}\n  ]", lines.join(",\n"))
        }
        _ => format!("  \"{name}\": {value}"),
    }
}
