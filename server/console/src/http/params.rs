//! The parameters of a request, and URLs with parameters.
//!
//! All pages lie side by side, and names are parameters. So links are relative, and work under any
//! path prefix.

use std::str::FromStr;

use crate::error::ConsoleError;
use crate::view::text::shown;

/// The most parameters that are read from a query or a form.
const MAX_PARAMS: usize = 64;

/// The parameters in the URL and in the form of a request.
#[derive(Clone, Debug, Default)]
pub(crate) struct Params {
    query: Vec<(String, String)>,
    form: Vec<(String, String)>,
}

/// Returns the relative URL of a page.
pub(crate) fn url(route: &str, params: &[(&str, &str)]) -> String {
    if params.is_empty() {
        return route.to_owned();
    }

    let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(params).finish();
    format!("{route}?{query}")
}

impl Params {
    pub(crate) fn parse(query: &str, form: &[u8]) -> Params {
        let pairs = |bytes| form_urlencoded::parse(bytes).into_owned().take(MAX_PARAMS).collect();
        Params { query: pairs(query.as_bytes()), form: pairs(form) }
    }

    /// Returns a value of the form, or else of the URL, exactly as it was sent.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.posted(name).or_else(|| find(&self.query, name))
    }

    /// Returns a value of the form. No link can supply one.
    pub(crate) fn posted(&self, name: &str) -> Option<&str> {
        find(&self.form, name)
    }

    /// Returns the name of a topic, a group or the like, exactly as a link has it.
    pub(crate) fn name(&self, field: &'static str) -> Result<&str, ConsoleError> {
        let missing = || ConsoleError::invalid(field, format!("The URL lacks `{field}`."));
        self.get(field).ok_or_else(missing)
    }

    /// Returns a value without spaces around it. It is empty if there is none.
    pub(crate) fn text(&self, name: &str) -> &str {
        self.get(name).unwrap_or_default().trim()
    }

    /// Returns the value of a field that must be filled in.
    pub(crate) fn required(&self, field: &'static str) -> Result<&str, ConsoleError> {
        match self.text(field) {
            "" => Err(ConsoleError::invalid(field, format!("Enter the {field}."))),
            text => Ok(text),
        }
    }

    /// Returns a whole number that is not negative, or `None` if the field is empty.
    pub(crate) fn number<T: FromStr>(
        &self,
        field: &'static str,
    ) -> Result<Option<T>, ConsoleError> {
        let text = self.text(field);
        if text.is_empty() {
            return Ok(None);
        }

        let wrong = match (text.bytes().all(|byte| byte.is_ascii_digit()), text.parse()) {
            (true, Ok(number)) => return Ok(Some(number)),
            (true, Err(_)) => "is too large",
            (false, _) => "is not a whole number of 0 or more",
        };
        Err(ConsoleError::invalid(field, format!("'{}' {wrong}.", shown(text))))
    }

    pub(crate) fn required_number<T: FromStr>(
        &self,
        field: &'static str,
    ) -> Result<T, ConsoleError> {
        self.number(field)?.ok_or_else(|| ConsoleError::invalid(field, "Enter a number."))
    }

    /// Returns the option of a list that a field names. The first is the default.
    pub(crate) fn choice<T: Copy>(
        &self,
        field: &'static str,
        options: &[(&'static str, T)],
    ) -> Result<T, ConsoleError> {
        let text = self.text(field);
        let chosen = options.iter().find(|(name, _)| text.is_empty() || *name == text);

        chosen.map(|(_, value)| *value).ok_or_else(|| {
            let names: Vec<&str> = options.iter().map(|(name, _)| *name).collect();
            ConsoleError::invalid(field, format!("`{field}` must be one of: {}.", names.join(", ")))
        })
    }

    /// Returns the URL of a page with the parameters of this URL. An empty value in `changes`
    /// removes a parameter.
    pub(crate) fn url_with(&self, route: &str, changes: &[(&str, &str)]) -> String {
        let is_kept = |name: &str| name != "notice" && changes.iter().all(|(it, _)| *it != name);
        let kept = self.query.iter().filter(|(name, _)| is_kept(name));
        let kept = kept.map(|(name, value)| (name.as_str(), value.as_str()));
        let added = changes.iter().copied().filter(|(_, value)| !value.is_empty());

        url(route, &kept.chain(added).collect::<Vec<_>>())
    }
}

fn find<'a>(pairs: &'a [(String, String)], name: &str) -> Option<&'a str> {
    pairs.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
}

#[test]
fn any_name_survives_a_link() {
    let name = " a&b=c/../\n\0é+%20#?";
    let link = url("group", &[("name", name)]);

    assert_eq!(Params::parse(link.split_once('?').unwrap().1, b"").get("name"), Some(name));
}
