//! Restart strategies and the adaptive scheduler.

use std::time::Duration;

use super::declaration::DefaultValue::{Derived, Unset, Value};
use super::declaration::settings;
use super::kind::Kind::{self, AtLeast, Built, Float, OneOf};
use crate::impact::Impact::Operational;

settings! {
    RESTART_STRATEGY: Option<String> = "restart-strategy.type" {
        older: ["restart-strategy"],
        kind: OneOf(&["exponential-delay", "fixed-delay", "failure-rate", "none"]),
        default: Derived("Exponential delay with checkpoints, otherwise none"),
        impact: Operational,
        description: "Selects `exponential-delay`, `fixed-delay`, `failure-rate` or `none`.",
    }
    INITIAL_BACKOFF: Duration = "restart-strategy.exponential-delay.initial-backoff" {
        kind: Kind::Duration,
        default: Value("1 s"),
        impact: Operational,
        description: "The delay before the first restart.",
    }
    MAX_BACKOFF: Duration = "restart-strategy.exponential-delay.max-backoff" {
        kind: Kind::Duration,
        default: Value("1 min"),
        impact: Operational,
        description: "The longest delay.",
    }
    BACKOFF_MULTIPLIER: f64 = "restart-strategy.exponential-delay.backoff-multiplier" {
        kind: Float(1.0),
        default: Value("1.5"),
        impact: Operational,
        description: "The factor by which the delay grows after each failure.",
    }
    JITTER_FACTOR: f64 = "restart-strategy.exponential-delay.jitter-factor" {
        kind: Float(0.0),
        default: Value("0.1"),
        impact: Operational,
        description: "The fraction by which the delay varies randomly.",
    }
    RESET_BACKOFF_THRESHOLD: Duration = "restart-strategy.exponential-delay.reset-backoff-threshold" {
        kind: Kind::Duration,
        default: Value("1 h"),
        impact: Operational,
        description: "The time without a failure after which the delay is reset.",
    }
    ATTEMPTS_BEFORE_RESET: Option<u32> = "restart-strategy.exponential-delay.attempts-before-reset-backoff" {
        kind: AtLeast(0),
        default: Derived("Unlimited"),
        impact: Operational,
        description: "The number of consecutive restarts before the job fails permanently.",
    }
    FIXED_DELAY_ATTEMPTS: u32 = "restart-strategy.fixed-delay.attempts" {
        kind: AtLeast(0),
        default: Value("1"),
        impact: Operational,
        description: "The number of restarts before the job fails permanently.",
    }
    FIXED_DELAY: Duration = "restart-strategy.fixed-delay.delay" {
        kind: Kind::Duration,
        default: Value("1 s"),
        impact: Operational,
        description: "The delay before each restart.",
    }
    MAX_FAILURES_PER_INTERVAL: u32 = "restart-strategy.failure-rate.max-failures-per-interval" {
        kind: AtLeast(1),
        default: Value("1"),
        impact: Operational,
        description: "The number of failures tolerated per interval.",
    }
    FAILURE_RATE_INTERVAL: Duration = "restart-strategy.failure-rate.failure-rate-interval" {
        kind: Kind::Duration,
        default: Value("1 min"),
        impact: Operational,
        description: "The interval over which failures are counted.",
    }
    FAILURE_RATE_DELAY: Duration = "restart-strategy.failure-rate.delay" {
        kind: Kind::Duration,
        default: Value("1 s"),
        impact: Operational,
        description: "The delay before each restart.",
    }
    SCHEDULER: String = "jobmanager.scheduler" {
        kind: Built(&["default", "adaptive"], &["adaptivebatch"]),
        default: Value("default"),
        impact: Operational,
        description: "With `adaptive`, the parallelism follows the available slots, up to `parallelism.default`.",
    }
    SCHEDULER_MODE: Option<String> = "scheduler-mode" {
        kind: OneOf(&["reactive"]),
        default: Unset,
        impact: Operational,
        description: "With `reactive`, the job uses all free slots, up to `pipeline.max-parallelism`.",
    }
    SUBMISSION_STABILIZATION: Option<Duration> = "jobmanager.adaptive-scheduler.submission.resource-stabilization-timeout" {
        older: ["jobmanager.adaptive-scheduler.resource-stabilization-timeout"],
        kind: Kind::Duration,
        default: Derived("10 s; 0 in reactive mode"),
        impact: Operational,
        description: "How long a starting or restarting job waits for missing slots before it runs with fewer.",
    }
    EXECUTING_STABILIZATION: Duration = "jobmanager.adaptive-scheduler.executing.resource-stabilization-timeout" {
        kind: Kind::Duration,
        default: Value("60 s"),
        impact: Operational,
        description: "How long the number of slots must be stable before a running job scales up partway.",
    }
    RESCALE_COOLDOWN: Duration = "jobmanager.adaptive-scheduler.executing.cooldown-after-rescaling" {
        older: ["jobmanager.adaptive-scheduler.scaling-interval.min"],
        kind: Kind::Duration,
        default: Value("30 s"),
        impact: Operational,
        description: "The minimum time between a start and the next rescale.",
    }
}
