//! The routes of Confluent's interface: from method, path, query and body to a request.

use std::sync::Arc;

use percent_encoding::percent_decode_str;
use quipu_protocol::quoted::quoted;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::error::ApiError;
use crate::languages::SchemaType;
use crate::levels::{Level, Mode};
use crate::records::{Fields, is_in_context};
use crate::rights::Rights;
use crate::schema::{Guid, Reference, Schema};

/// The most bytes of a subject.
const SUBJECT_BYTES: usize = 1024;

/// The fields of a schema in a request that would change its meaning, and have no effect here.
const UNSUPPORTED_FIELDS: [&str; 4] =
    ["metadata", "ruleSet", "schemaTagsToAdd", "schemaTagsToRemove"];

/// A request whose form is valid.
#[derive(Clone, Debug)]
pub struct Request {
    pub(crate) route: Route,
    pub(crate) query: Query,
    /// The rights of its user. Without them, it may do everything.
    pub(crate) rights: Option<Arc<Rights>>,
    /// Whether a topic that these lack counts as denied.
    pub(crate) has_all_rights: bool,
}

/// What a request asks for. A setting without a subject is the global one.
#[derive(Clone, Debug)]
pub(crate) enum Route {
    Constant(&'static str),
    Ready,
    ListSchemas,
    GetSchema(SchemaName, SchemaPart),
    ListSubjects,
    ListVersions(String),
    GetVersion(String, VersionName, VersionPart),
    LookUp(String, NewSchema),
    Register(String, NewSchema),
    /// Without a version, the level says which ones count.
    CheckCompatibility(String, Option<VersionName>, NewSchema),
    DeleteSubject(String),
    DeleteVersion(String, VersionName),
    GetConfig(Option<String>),
    SetConfig(Option<String>, NewConfig),
    DeleteConfig(Option<String>),
    GetMode(Option<String>),
    SetMode(Option<String>, Mode),
    DeleteMode(Option<String>),
    /// Quipu's own: the instance writes to the topic what that has lost.
    WriteBack,
    /// No client's: the instance stores the highest id where a topic lacks it.
    ReserveIds,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum SchemaName {
    Id(i32),
    Guid(Guid),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SchemaPart {
    Whole,
    Text,
    Subjects,
    Versions,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum VersionName {
    Latest,
    Number(i32),
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum VersionPart {
    Whole,
    Text,
    Referrers,
}

/// A schema in a request. An import also names its id, and may name its version.
#[derive(Clone, Debug)]
pub(crate) struct NewSchema {
    pub(crate) schema: Schema,
    pub(crate) id: Option<i32>,
    pub(crate) version: Option<i32>,
}

/// The fields of a config that a request changes.
#[derive(Clone, Debug)]
pub(crate) struct NewConfig {
    pub(crate) level: Option<Level>,
    pub(crate) normalize: Option<bool>,
}

/// The parameters of all routes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Query {
    pub(crate) deleted: bool,
    pub(crate) deleted_only: bool,
    pub(crate) latest_only: bool,
    pub(crate) includes_subjects: bool,
    pub(crate) permanent: bool,
    pub(crate) normalize: bool,
    pub(crate) force: bool,
    pub(crate) verbose: bool,
    pub(crate) default_to_global: bool,
    pub(crate) is_serialized: bool,
    pub(crate) subject_prefix: String,
    pub(crate) offset: usize,
    pub(crate) limit: Option<usize>,
}

impl Request {
    /// Reads a request. `path` and `query` are percent-encoded.
    pub fn parse(method: &str, path: &str, query: &str, body: &[u8]) -> Result<Request, ApiError> {
        let decode = |part| percent_decode_str(part).decode_utf8().map_err(|_| not_found());
        let parts = path.split('/').filter(|part| !part.is_empty()).map(decode);
        let parts = parts.collect::<Result<Vec<_>, _>>()?;
        let parts: Vec<&str> = parts.iter().map(|part| &**part).collect();

        let route = match method {
            "GET" | "HEAD" => route_of_get(&parts)?,
            _ => route_of_other(method, &parts, body)?,
        };
        Ok(Request { route, query: Query::parse(query)?, rights: None, has_all_rights: false })
    }

    /// Returns whether it only asks for the registry's health, which needs no login.
    pub fn is_health_check(&self) -> bool {
        matches!(self.route, Route::Ready | Route::Constant("{}"))
    }

    /// Limits it to the rights of a user, as far as they are known. The answer may name topics
    /// that they lack.
    pub fn with_known_rights(self, rights: Arc<Rights>) -> Request {
        Request { rights: Some(rights), has_all_rights: false, ..self }
    }

    /// Limits it to rights that include those topics.
    pub fn with_all_rights(self, rights: Arc<Rights>) -> Request {
        Request { rights: Some(rights), has_all_rights: true, ..self }
    }
}

fn route_of_get(path: &[&str]) -> Result<Route, ApiError> {
    Ok(match *path {
        [] | ["health", "live"] => Route::Constant("{}"),
        ["health", "ready"] => Route::Ready,
        ["contexts"] => Route::Constant(r#"["."]"#),
        ["schemas"] => Route::ListSchemas,
        ["schemas", "types"] => Route::Constant(r#"["JSON","PROTOBUF","AVRO"]"#),
        ["schemas", kind @ ("ids" | "guids"), name, ref part @ ..] => {
            let name = match kind {
                "ids" => name.parse().ok().map(SchemaName::Id),
                _ => Guid::parse(name).map(SchemaName::Guid),
            };
            let part = match part {
                [] => SchemaPart::Whole,
                ["schema"] => SchemaPart::Text,
                ["subjects"] => SchemaPart::Subjects,
                ["versions"] => SchemaPart::Versions,
                _ => return Err(not_found()),
            };
            Route::GetSchema(name.ok_or_else(not_found)?, part)
        }
        ["subjects"] => Route::ListSubjects,
        ["subjects", name, "versions"] => Route::ListVersions(subject(name)?),
        ["subjects", name, "versions", number, ref part @ ..] => {
            let part = match part {
                [] => VersionPart::Whole,
                ["schema"] => VersionPart::Text,
                ["referencedby"] => VersionPart::Referrers,
                _ => return Err(not_found()),
            };
            Route::GetVersion(subject(name)?, version(number)?, part)
        }
        ["subjects", _, "metadata"] => return Err(ApiError::unsupported("metadata")),
        ["config", ref name @ ..] => Route::GetConfig(scope(name)?),
        ["mode", ref name @ ..] => Route::GetMode(scope(name)?),
        _ => return Err(unknown_route(path)),
    })
}

fn route_of_other(method: &str, path: &[&str], body: &[u8]) -> Result<Route, ApiError> {
    Ok(match (method, path) {
        ("POST", ["subjects", name]) => Route::LookUp(subject(name)?, NewSchema::parse(body)?),
        ("POST", ["subjects", name, "versions"]) => {
            Route::Register(subject(name)?, NewSchema::parse(body)?)
        }
        ("POST", ["compatibility", "subjects", name, "versions", number @ ..])
            if number.len() <= 1 =>
        {
            let number = number.first().map(|number| version(number)).transpose()?;
            Route::CheckCompatibility(subject(name)?, number, NewSchema::parse(body)?)
        }
        ("DELETE", ["subjects", name]) => Route::DeleteSubject(subject(name)?),
        ("DELETE", ["subjects", name, "versions", number]) => {
            Route::DeleteVersion(subject(name)?, version(number)?)
        }
        ("PUT", ["config", name @ ..]) => Route::SetConfig(scope(name)?, NewConfig::parse(body)?),
        ("DELETE", ["config", name @ ..]) => Route::DeleteConfig(scope(name)?),
        ("PUT", ["mode", name @ ..]) => Route::SetMode(scope(name)?, mode(body)?),
        ("DELETE", ["mode", name @ ..]) => Route::DeleteMode(scope(name)?),
        ("POST", ["write-back"]) => Route::WriteBack,
        _ if route_of_get(path).is_ok() => {
            return Err(ApiError::new(405, "HTTP 405 Method Not Allowed"));
        }
        _ => return Err(unknown_route(path)),
    })
}

fn not_found() -> ApiError {
    ApiError::new(404, "HTTP 404 Not Found")
}

/// New clients ask for associations first, and go on if they get this status with such a body.
fn unknown_route(path: &[&str]) -> ApiError {
    match path.first() {
        Some(&what @ ("associations" | "exporters" | "dek-registry")) => {
            ApiError { code: 404, ..ApiError::unsupported(what) }
        }
        _ => not_found(),
    }
}

fn subject(name: &str) -> Result<String, ApiError> {
    let name = name.strip_prefix(":.:").unwrap_or(name);
    if is_in_context(name) {
        return Err(ApiError::unsupported(format_args!("contexts, as in '{}'", quoted(name))));
    }

    let is_valid = (1..=SUBJECT_BYTES).contains(&name.len()) && !name.contains(char::is_control);
    is_valid.then(|| name.to_owned()).ok_or_else(|| {
        let message = format!(
            "The specified subject '{}' is not valid: it needs 1 to {SUBJECT_BYTES} bytes without \
             control characters",
            quoted(name)
        );
        ApiError::new(42208, message)
    })
}

fn scope(path: &[&str]) -> Result<Option<String>, ApiError> {
    match path {
        [] | [":.:"] => Ok(None),
        [name] => subject(name).map(Some),
        _ => Err(not_found()),
    }
}

fn version(name: &str) -> Result<VersionName, ApiError> {
    match name.parse() {
        Ok(number @ 1..) => Ok(VersionName::Number(number)),
        _ if matches!(name, "latest" | "-1") => Ok(VersionName::Latest),
        _ => Err(ApiError::new(
            42202,
            format!(
                "The specified version '{}' is not a valid version id. Allowed values are between \
                 [1, 2^31-1] and the string \"latest\"",
                quoted(name)
            ),
        )),
    }
}

fn mode(body: &[u8]) -> Result<Mode, ApiError> {
    let fields: Fields = json(body)?;
    let mode = fields.get("mode").and_then(Value::as_str).and_then(Mode::parse);
    let invalid =
        "Invalid mode. Valid values are READWRITE, READONLY, READONLY_OVERRIDE and IMPORT";

    mode.ok_or_else(|| ApiError::new(42204, invalid))
}

fn json<T: DeserializeOwned>(body: &[u8]) -> Result<T, ApiError> {
    serde_json::from_slice(body).map_err(|why| {
        let code = if why.is_data() { 422 } else { 400 };
        let why: String = why.to_string().chars().take(200).collect();

        ApiError::new(code, format!("The body of the request is invalid: {why}"))
    })
}

/// Returns whether a field says anything. Some clients send all that they know, empty.
pub(crate) fn is_set(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => fields.values().any(is_set),
        Value::String(text) => !text.is_empty(),
        Value::Bool(_) | Value::Number(_) => true,
    }
}

impl NewSchema {
    fn parse(body: &[u8]) -> Result<NewSchema, ApiError> {
        #[derive(Deserialize)]
        struct Body {
            schema: Option<String>,
            #[serde(rename = "schemaType")]
            kind: Option<String>,
            references: Option<Vec<Reference>>,
            id: Option<i32>,
            version: Option<i32>,
            #[serde(flatten)]
            others: Fields,
        }

        let Body { schema, kind, references, id, version, others } = json(body)?;
        if let Some(name) =
            UNSUPPORTED_FIELDS.iter().find(|it| others.get(**it).is_some_and(is_set))
        {
            return Err(ApiError::unsupported(format_args!(
                "`{name}`; send the schema without it"
            )));
        }

        let text = schema.ok_or_else(|| ApiError::new(422, "Empty schema: send `schema`"))?;
        let text = Some(text).filter(|text| !text.trim().is_empty());
        let schema = Schema {
            kind: schema_type(kind.as_deref().unwrap_or_default())?,
            text: text.ok_or_else(|| ApiError::new(42201, "Empty schema"))?.into(),
            references: references.unwrap_or_default().into(),
        };

        // Clients send 0 or -1 for "none".
        Ok(NewSchema { schema, id: id.filter(|id| *id > 0), version: version.filter(|it| *it > 0) })
    }
}

fn schema_type(name: &str) -> Result<SchemaType, ApiError> {
    let known = SchemaType::ALL.into_iter().find(|kind| kind.name() == name);

    known.or(name.is_empty().then(SchemaType::default)).ok_or_else(|| {
        let name = quoted(name);
        ApiError::new(422, format!("The schemaType '{name}' is not AVRO, JSON or PROTOBUF"))
    })
}

impl NewConfig {
    fn parse(body: &[u8]) -> Result<NewConfig, ApiError> {
        #[derive(Deserialize)]
        struct Body {
            #[serde(alias = "compatibilityLevel")]
            compatibility: Option<String>,
            normalize: Option<bool>,
            #[serde(flatten)]
            others: Fields,
        }

        let Body { compatibility, normalize, others } = json(body)?;
        if let Some((name, _)) = others.iter().find(|(_, value)| is_set(value) && **value != false)
        {
            return Err(ApiError::unsupported(format_args!("`{}` in a config", quoted(name))));
        }

        let level = compatibility.as_deref().and_then(Level::parse);
        if level.is_none() && (compatibility.is_some() || normalize.is_none()) {
            let message = "Invalid compatibility level. Valid values are none, backward, forward, \
                           full, backward_transitive, forward_transitive, and full_transitive";
            return Err(ApiError::new(42203, message));
        }
        Ok(NewConfig { level, normalize })
    }
}

impl Query {
    fn parse(text: &str) -> Result<Query, ApiError> {
        let mut query = Query::default();

        for (name, value) in form_urlencoded::parse(text.as_bytes()) {
            let is_true = value.eq_ignore_ascii_case("true");

            match &*name {
                "deleted" => query.deleted = is_true,
                "deletedOnly" => query.deleted_only = is_true,
                "latestOnly" => query.latest_only = is_true,
                "includeSubjects" => query.includes_subjects = is_true,
                "permanent" => query.permanent = is_true,
                "normalize" => query.normalize = is_true,
                "force" => query.force = is_true,
                "verbose" => query.verbose = is_true,
                "defaultToGlobal" => query.default_to_global = is_true,
                "format" => query.is_serialized = value == "serialized",
                "offset" => query.offset = value.parse().unwrap_or(0),
                "limit" => query.limit = value.parse().ok(),
                "subjectPrefix" => {
                    let prefix = value.trim_start_matches(":*:").trim_start_matches(":.:");
                    query.subject_prefix = prefix.into();
                }
                // The id would be another one in that context.
                "subject" if is_in_context(&value) && !value.starts_with(":.:") => {
                    subject(&value)?;
                }
                _ => {}
            }
        }

        Ok(query)
    }
}
