//! The decisions: from the state and a request to an answer, and the records that must be
//! committed before it.

mod authorization;
mod compatibility;
mod deletion;
mod lookup;
mod reads;
mod registration;
mod settings;
pub(crate) mod view;
mod write_back;

use crate::api::view::{Decided, Decision, View};
use crate::request::{NewSchema, Request, Route};

/// Decides a request. Nothing changes until its records are read from the topic.
pub(crate) fn decide(view: View<'_>, request: &Request) -> Decided {
    let query = &request.query;
    authorization::check(view, request)?;

    match &request.route {
        Route::Constant(answer) => Ok(Decision::text(*answer)),
        Route::Ready => Ok(Decision::text("{}")),
        Route::ListSchemas => reads::list_schemas(view, query),
        Route::GetSchema(name, part) => reads::schema(view, *name, *part, query),
        Route::ListSubjects => Ok(reads::list_subjects(view, query)),
        Route::ListVersions(subject) => reads::list_versions(view, subject, query),
        Route::GetVersion(subject, name, part) => {
            reads::version(view, subject, *name, *part, query)
        }
        Route::LookUp(subject, new) => {
            lookup::look_up(view, subject, &pinned(view, new).schema, query)
        }
        Route::Register(subject, new) => {
            registration::register(view, subject, &pinned(view, new), query)
        }
        Route::CheckCompatibility(subject, version, new) => {
            compatibility::check(view, subject, *version, &pinned(view, new).schema, query)
        }
        Route::DeleteSubject(subject) => deletion::delete_subject(view, subject, query),
        Route::DeleteVersion(subject, name) => {
            deletion::delete_version(view, subject, *name, query)
        }
        Route::WriteBack => Ok(write_back::write_back(view)),
        Route::ReserveIds => Ok(write_back::reserve_ids(view)),
        Route::GetConfig(subject) => settings::config(view, subject.as_deref(), query),
        Route::SetConfig(subject, new) => settings::set_config(view, subject.as_deref(), new),
        Route::DeleteConfig(subject) => settings::delete_config(view, subject.as_deref()),
        Route::GetMode(subject) => settings::mode(view, subject.as_deref(), query),
        Route::SetMode(subject, mode) => settings::set_mode(view, subject.as_deref(), *mode, query),
        Route::DeleteMode(subject) => settings::delete_mode(view, subject.as_deref()),
    }
}

/// Returns a schema whose references to the version -1 name the latest version by its number.
fn pinned(view: View<'_>, new: &NewSchema) -> NewSchema {
    let mut new = new.clone();

    for reference in new.schema.references.iter_mut().filter(|it| it.version == -1) {
        if let Ok((number, _)) = view.latest(&reference.subject, false) {
            reference.version = number;
        }
    }
    new
}
