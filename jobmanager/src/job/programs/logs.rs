//! Holds what a program's main() logs until its application exists. Pure.

use std::collections::VecDeque;

use weir_proto::v1;

const CALLS_MAX: usize = 32;
const LINES_MAX: usize = 200;

/// The most recent calls of main().
#[derive(Default)]
pub struct PlanningLogs(VecDeque<Call>);

struct Call {
    log_id: String,
    application: String,
    profile: String,
    lines: VecDeque<v1::LogLine>,
}

impl PlanningLogs {
    pub fn follow(&mut self, log_id: &str, application: &str, profile: &str) {
        if self.0.len() == CALLS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(Call {
            log_id: log_id.to_owned(),
            application: application.to_owned(),
            profile: profile.to_owned(),
            lines: VecDeque::new(),
        });
    }

    /// Returns a line that belongs to no call of main().
    pub fn offer(&mut self, mut line: v1::LogLine) -> Option<v1::LogLine> {
        let Some(call) = self.0.iter_mut().find(|it| it.log_id == line.job_id) else {
            return Some(line);
        };
        if call.lines.len() == LINES_MAX {
            call.lines.pop_front();
        }
        line.job_id.clear();
        call.lines.push_back(line);
        None
    }

    /// Removes the lines of the applications that exist in the profile that has planned them.
    pub fn take(&mut self, exists: impl Fn(&str, &str) -> bool) -> Vec<(String, v1::LogLine)> {
        let mut taken = Vec::new();
        for call in &mut self.0 {
            if !call.lines.is_empty() && exists(&call.application, &call.profile) {
                taken.extend(
                    call.lines
                        .drain(..)
                        .map(|it| (call.application.clone(), it)),
                );
            }
        }
        taken
    }
}
