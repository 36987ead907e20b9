//! Transactional IDs: `PREFIX-JOB-SINK-ATTEMPT-SUBTASK-NUMBER`. Pure.
//!
//! No two jobs, sinks, attempts or subtasks share an ID, so a zombie can only touch its own
//! transactions. The part up to the attempt is the *stem*. Old snapshots may have stems without `SINK-`.

use weir_common::ids::JobId;
use weir_dataflow::OperatorInfo;

/// The IDs of one subtask.
#[derive(Debug, Clone)]
pub struct Ids {
    pub prefix: String,
    /// The start of the operator's UID, and the number that distinguishes it from equal sinks.
    pub sink: String,
    pub info: OperatorInfo,
}

impl Ids {
    pub fn new(prefix: &str, info: &OperatorInfo) -> Self {
        let (hash, number) = info.uid.split_once('-').unwrap_or((&info.uid, "1"));
        Self {
            prefix: prefix.to_owned(),
            sink: format!("{}.{number}", hash.get(..8).unwrap_or(hash)),
            info: info.clone(),
        }
    }

    pub fn stem(&self) -> String {
        format!("{}-{}-{}-", self.prefix, self.info.job, self.sink)
    }

    pub fn id(&self, number: u64) -> String {
        let (attempt, subtask) = (self.info.attempt.0, self.info.subtask);
        format!("{}{attempt}-{subtask}-{number}", self.stem())
    }
}

/// The parts of an ID.
#[derive(Debug, PartialEq, Eq)]
pub struct Parsed<'a> {
    pub stem: &'a str,
    pub prefix: &'a str,
    pub job: JobId,
    pub sink: Option<&'a str>,
    pub attempt: u64,
    pub subtask: u32,
}

/// `None` if the ID is not one of Weir's.
pub fn parse(id: &str) -> Option<Parsed<'_>> {
    let mut parts = id.rsplitn(4, '-');
    parts.next()?.parse::<u64>().ok()?;
    let subtask = parts.next()?.parse().ok()?;
    let attempt = parts.next()?.parse().ok()?;
    let front = parts.next()?;
    let (rest, sink) = match front.rsplit_once('-')? {
        (rest, sink) if sink.contains('.') => (rest, Some(sink)),
        _ => (front, None),
    };
    let (prefix, job) = rest.rsplit_once('-')?;
    Some(Parsed {
        stem: id.get(..=front.len())?,
        prefix,
        job: job.parse().ok()?,
        sink,
        attempt,
        subtask,
    })
}

#[cfg(test)]
mod tests {
    use weir_connectors_api::testing::info;

    use super::*;

    #[test]
    fn sinks_of_one_job_have_ids_of_their_own() {
        let info = info(2, 4);
        let of = |uid: &str| {
            let uid = uid.into();
            Ids::new(
                "my-sink",
                &OperatorInfo {
                    uid,
                    ..info.clone()
                },
            )
        };
        let (first, second) = (of("0123456789abcdef"), of("0123456789abcdef-2"));
        let job = &info.job;
        assert_eq!(first.id(7), format!("my-sink-{job}-01234567.1-1-2-7"));
        assert_eq!(second.id(7), format!("my-sink-{job}-01234567.2-1-2-7"));
        let parts = Parsed {
            stem: &first.stem(),
            prefix: "my-sink",
            job: job.clone(),
            sink: Some("01234567.1"),
            attempt: 1,
            subtask: 2,
        };
        assert_eq!(parse(&first.id(7)), Some(parts));
    }

    #[test]
    fn ids_without_a_sink_are_parsed_and_foreign_ones_are_not() {
        let job = JobId::random();
        let id = format!("a.b-{job}-3-0-7");
        let parsed = parse(&id).unwrap();
        assert_eq!((parsed.prefix, parsed.sink), ("a.b", None));
        assert_eq!(parsed.stem, format!("a.b-{job}-"));
        for foreign in [
            "",
            "orders-0-17",
            "orders-app-1-2-3",
            &format!("p-{job}-x-0-1"),
        ] {
            assert_eq!(parse(foreign), None);
        }
    }
}
