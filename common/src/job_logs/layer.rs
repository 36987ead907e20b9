//! The `tracing` layer that passes events about jobs and applications to the buffer.

use std::fmt::{Debug, Write as _};

use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::Context;
use tracing_subscriber::registry::LookupSpan;

use super::{ROUTINE, Subject};

/// Captures Weir's events from INFO up, whatever the filter of the process's own log.
pub(crate) fn capture<S>() -> impl Layer<S>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
{
    let targets = Targets::new().with_target("weir", Level::INFO);
    Capture.with_filter(targets.with_target(ROUTINE, Level::WARN))
}

struct Capture;

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for Capture {
    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        let mut fields = Fields::default();
        attributes.record(&mut fields);
        if let (Some(subject), Some(span)) = (fields.subject, context.span(id)) {
            span.extensions_mut().replace(subject);
        }
    }

    fn on_event(&self, event: &Event<'_>, context: Context<'_, S>) {
        let mut fields = Fields::default();
        event.record(&mut fields);
        let subject = fields.subject.or_else(|| {
            let mut spans = context.event_scope(event)?;
            spans.find_map(|span| span.extensions().get::<Subject>().cloned())
        });
        if let Some(subject) = subject {
            let level = event.metadata().level().as_str();
            super::record(subject, level, &(fields.message + &fields.others));
        }
    }
}

#[derive(Default)]
struct Fields {
    subject: Option<Subject>,
    message: String,
    others: String,
}

impl Visit for Fields {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.record_debug(field, &format_args!("{value}"));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        match field.name() {
            "message" => self.message = format!("{value:?}"),
            // The application takes precedence, because the job may not be in the log yet.
            "application" => self.subject = Some(Subject::Application(format!("{value:?}"))),
            "job" => {
                self.subject
                    .get_or_insert_with(|| Subject::Job(format!("{value:?}")));
            }
            // Writing to a string cannot fail.
            name => write!(self.others, " {name}={value:?}").unwrap_or_default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;

    #[test]
    fn events_get_their_subject_from_a_field_or_a_span() {
        let subscriber = tracing_subscriber::registry().with(capture());
        tracing::subscriber::with_default(subscriber, || {
            tracing::warn!("no subject");
            tracing::debug!(job = "a", "too detailed");
            tracing::info!(target: ROUTINE, job = "a", "checkpoint is complete");
            tracing::info!(job = "a", attempt = 2, "started");
            tracing::error_span!("job", job = %"b").in_scope(|| tracing::warn!("retrying"));
            tracing::error!(application = "orders", job = "c", "failed");
        });
        let lines: Vec<_> = crate::job_logs::drain(usize::MAX)
            .into_iter()
            .map(|line| format!("{:?} {} {}", line.subject, line.level, line.message))
            .collect();
        let expected = [
            r#"Job("a") INFO started attempt=2"#,
            r#"Job("b") WARN retrying"#,
            r#"Application("orders") ERROR failed"#,
        ];
        assert_eq!(lines, expected);
    }
}
