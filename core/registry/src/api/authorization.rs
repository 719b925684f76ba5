//! Which rights a request needs. A list leaves out the subjects that its user may not describe.

use std::collections::BTreeSet;

use crate::api::reads;
use crate::api::view::View;
use crate::error::ApiError;
use crate::levels::Mode;
use crate::request::{NewSchema, Request, Route};
use crate::rights::Operation::{AlterConfigs, Delete, Describe, Write};
use crate::rights::{Operation, topic_of};

/// What a request needs. Each string is a topic.
#[derive(Default)]
struct Needs {
    all: Vec<(Operation, String)>,
    /// The topics of a schema, of which the user must be able to describe one.
    one_of: Vec<String>,
    /// The topics whose subjects are listed if the user may describe them.
    listed: Vec<String>,
}

/// Checks the rights of a request's user, if it has one.
pub(super) fn check(view: View<'_>, request: &Request) -> Result<(), ApiError> {
    let Some(rights) = view.rights else { return Ok(()) };
    let Needs { all, one_of, listed } = needs(view, request);

    let topics = all.iter().map(|(_, topic)| topic).chain(&one_of).chain(&listed);
    let unknown: BTreeSet<&String> = topics.filter(|topic| !rights.knows(topic)).collect();
    if !unknown.is_empty() && !request.has_all_rights {
        return Err(ApiError::lacks_rights(unknown.into_iter().cloned().collect()));
    }

    if let Some((operation, topic)) = all.iter().find(|(it, topic)| !rights.allows(*it, topic)) {
        return Err(ApiError::denied(format_args!("{operation:?} on topic {topic}")));
    }
    match one_of.is_empty() || one_of.iter().any(|topic| rights.allows(Describe, topic)) {
        true => Ok(()),
        false => Err(ApiError::denied("Describe on a topic that has this schema")),
    }
}

fn needs(view: View<'_>, request: &Request) -> Needs {
    let of_all = |all| Needs { all, ..Needs::default() };
    let of_subject = |operation, subject: &str| of_all(vec![(operation, topic_of(subject))]);
    let of_registry = || of_all(vec![(AlterConfigs, view.topic.to_owned())]);

    let with_schema = |operation, subject: &str, new: &NewSchema| {
        let references = new.schema.references.iter().map(|to| (Describe, topic_of(&to.subject)));
        of_all([(operation, topic_of(subject))].into_iter().chain(references).collect())
    };

    match &request.route {
        Route::Constant(_) | Route::Ready | Route::GetConfig(None) | Route::GetMode(None) => {
            Needs::default()
        }
        Route::ListSchemas | Route::ListSubjects => {
            let subjects = view.schemas.subjects(&request.query.subject_prefix);
            Needs { listed: subjects.map(|(name, _)| topic_of(name)).collect(), ..Needs::default() }
        }
        Route::GetSchema(name, _) => {
            let uses =
                reads::id_of(view, *name).into_iter().flat_map(|id| view.schemas.uses(id, true));
            Needs { one_of: uses.map(|(name, _)| topic_of(name)).collect(), ..Needs::default() }
        }
        Route::ListVersions(subject)
        | Route::GetVersion(subject, ..)
        | Route::GetConfig(Some(subject))
        | Route::GetMode(Some(subject)) => of_subject(Describe, subject),
        Route::LookUp(subject, new) | Route::CheckCompatibility(subject, _, new) => {
            with_schema(Describe, subject, new)
        }
        Route::Register(subject, new) => with_schema(Write, subject, new),
        Route::DeleteSubject(subject) | Route::DeleteVersion(subject, _) => {
            of_subject(Delete, subject)
        }
        // An import chooses among the ids, which all subjects share.
        Route::SetMode(_, Mode::Import)
        | Route::WriteBack
        | Route::ReserveIds
        | Route::SetConfig(None, _)
        | Route::DeleteConfig(None)
        | Route::SetMode(None, _)
        | Route::DeleteMode(None) => of_registry(),
        Route::SetConfig(Some(subject), _)
        | Route::DeleteConfig(Some(subject))
        | Route::SetMode(Some(subject), _)
        | Route::DeleteMode(Some(subject)) => of_subject(AlterConfigs, subject),
    }
}
