//! Forms. A field shows what the request has for it, so a wrong form keeps its input.

use askama::Template;

use crate::error::ConsoleError;
use crate::http::params::Params;
use crate::view::html::Html;
use crate::view::link::Link;
use crate::view::message::{error_banner, prose};
use crate::view::text::shown;

/// The field in which the name of what is destroyed is typed.
const CONFIRM: &str = "confirm";

/// A form that changes something.
#[derive(Default)]
pub(crate) struct Form {
    pub(crate) title: String,
    /// The page that the form belongs to.
    pub(crate) parent: Option<Link>,
    /// The URL to which it posts, if that is not its own.
    action: Option<String>,
    intro: Html,
    preview: Html,
    fields: Vec<Field>,
    /// The name that must be typed, because the form destroys something.
    confirmation: Option<String>,
    button: &'static str,
}

/// One input.
#[derive(Clone, Default)]
pub(crate) struct Field {
    name: &'static str,
    label: String,
    help: String,
    /// What an empty field shows.
    example: &'static str,
    input: Input,
    default: String,
}

#[derive(Clone, Default)]
enum Input {
    #[default]
    Text,
    Lines,
    Password,
    Checkbox,
    Hidden,
    Select(Vec<String>),
}

#[derive(Template)]
#[template(path = "field.html")]
struct FilledField<'a> {
    field: &'a Field,
    value: &'a str,
    is_wrong: bool,
    has_focus: bool,
}

#[derive(Template)]
#[template(path = "form.html")]
struct FilledForm<'a> {
    form: &'a Form,
    action: &'a str,
    token: &'a str,
    error: Html,
    fields: Html,
}

#[derive(Template)]
#[template(path = "filter.html")]
struct Filter<'a> {
    route: &'a str,
    fields: Html,
}

impl Form {
    pub(crate) fn new(title: String, parent: Option<Link>, button: &'static str) -> Form {
        Form { title, parent, button, ..Form::default() }
    }

    pub(crate) fn intro(self, text: &str) -> Form {
        Form { intro: prose(text), ..self }
    }

    pub(crate) fn preview(self, preview: Html) -> Form {
        Form { preview, ..self }
    }

    pub(crate) fn fields(self, fields: impl IntoIterator<Item = Field>) -> Form {
        Form { fields: fields.into_iter().collect(), ..self }
    }

    pub(crate) fn posting_to(self, url: String) -> Form {
        Form { action: Some(url), ..self }
    }

    /// Asks for the name of what the form destroys.
    pub(crate) fn confirmed_by(self, name: &str) -> Form {
        Form { confirmation: Some(shown(name).trim().trim_end_matches('…').to_owned()), ..self }
    }

    /// Fails unless the name was typed, if the form asks for one.
    pub(crate) fn check_confirmation(&self, params: &Params) -> Result<(), ConsoleError> {
        match &self.confirmation {
            Some(name) if params.posted(CONFIRM).map(str::trim) != Some(name.trim()) => {
                let text = format!("Nothing was changed. To confirm, type exactly: {name}");
                Err(ConsoleError::invalid(CONFIRM, text))
            }
            _ => Ok(()),
        }
    }

    /// Writes the form. `own_url` is the URL of its page, and `token` the session's secret.
    pub(crate) fn html(
        &self,
        params: &Params,
        own_url: &str,
        token: &str,
        error: Option<&ConsoleError>,
    ) -> Html {
        let confirm = self.confirmation.as_ref();
        let confirm = confirm.map(|name| Field::text(CONFIRM, &format!("Type {name} to confirm")));
        let all: Vec<&Field> = self.fields.iter().chain(&confirm).collect();

        let wrong = all.iter().find(|field| field.is_named_by(error));
        let focused = wrong.or(all.iter().find(|field| !matches!(field.input, Input::Hidden)));
        let has_focus = |field: &Field| focused.is_some_and(|it| it.name == field.name);

        Html::of(&FilledForm {
            form: self,
            action: self.action.as_deref().unwrap_or(own_url),
            token,
            error: error.map(error_banner).unwrap_or_default(),
            fields: Html::join(all.iter().map(|field| field.html(params, error, has_focus(field)))),
        })
    }
}

/// Returns a form that chooses what a page shows.
pub(crate) fn filter(
    route: &str,
    fields: &[Field],
    params: &Params,
    error: Option<&ConsoleError>,
) -> Html {
    let fields = Html::join(fields.iter().map(|field| field.html(params, error, false)));
    Html::of(&Filter { route, fields })
}

impl Field {
    pub(crate) fn text(name: &'static str, label: &str) -> Field {
        Field { name, label: label.to_owned(), ..Field::default() }
    }

    pub(crate) fn lines(name: &'static str, label: &str) -> Field {
        Field { input: Input::Lines, ..Field::text(name, label) }
    }

    pub(crate) fn password(name: &'static str, label: &str) -> Field {
        Field { input: Input::Password, ..Field::text(name, label) }
    }

    pub(crate) fn checkbox(name: &'static str, label: &str) -> Field {
        Field { input: Input::Checkbox, ..Field::text(name, label) }
    }

    pub(crate) fn hidden(name: &'static str, value: &str) -> Field {
        Field { input: Input::Hidden, ..Field::text(name, "") }.with_default(value)
    }

    pub(crate) fn select(
        name: &'static str,
        label: &str,
        options: impl IntoIterator<Item = impl ToString>,
    ) -> Field {
        let options = options.into_iter().map(|option| option.to_string()).collect();
        Field { input: Input::Select(options), ..Field::text(name, label) }
    }

    /// Returns a list of the options that [`Params::choice`] reads.
    pub(crate) fn choice<T>(name: &'static str, label: &str, options: &[(&str, T)]) -> Field {
        Field::select(name, label, options.iter().map(|(name, _)| name))
    }

    pub(crate) fn help(self, help: &str) -> Field {
        Field { help: help.to_owned(), ..self }
    }

    pub(crate) fn example(self, example: &'static str) -> Field {
        Field { example, ..self }
    }

    pub(crate) fn with_default(self, value: &str) -> Field {
        Field { default: value.to_owned(), ..self }
    }

    fn is_named_by(&self, error: Option<&ConsoleError>) -> bool {
        matches!(error, Some(ConsoleError::Invalid { field, .. }) if *field == self.name)
    }

    fn html(&self, params: &Params, error: Option<&ConsoleError>, has_focus: bool) -> Html {
        let sent = match self.input {
            Input::Password | Input::Hidden => None,
            _ if self.name == CONFIRM => params.posted(CONFIRM),
            _ => params.get(self.name),
        };

        let value = sent.unwrap_or(&self.default);
        Html::of(&FilledField { field: self, value, is_wrong: self.is_named_by(error), has_focus })
    }
}
