//! The figures of each size, as one table: a line a figure, a column a size, so that its growth is what is read.

/// Times in milliseconds, unless the name says otherwise.
#[derive(Debug, Default, Clone)]
pub struct Figures {
    /// Size.
    pub task_managers: usize,
    /// Of the job.
    pub subtasks: usize,
    /// From the start of all until all are registered.
    pub registered: f64,
    /// From the submission until it was answered.
    pub submitted: f64,
    /// Until the last task manager had its subtasks.
    pub deployed: f64,
    /// Until the job was RUNNING.
    pub running: f64,
    /// CPU of the job managers for it.
    pub placement_cpu: f64,
    /// Of the message to one task manager.
    pub deployment_bytes: u64,
    /// Of one heartbeat.
    pub heartbeat_median: f64,
    /// Of one heartbeat.
    pub heartbeat_p99: f64,
    /// CPU of the job managers for one of each task manager.
    pub heartbeat_cpu: f64,
    /// From the first trigger until the last acknowledgement was answered; the median of some checkpoints.
    pub acknowledged: f64,
    /// Until all were told that it is complete.
    pub complete: f64,
    /// CPU of the job managers for one checkpoint.
    pub checkpoint_cpu: f64,
    /// From a task manager's end until all had their deployments of the next attempt.
    pub deployed_again: f64,
    /// Until the job was RUNNING again.
    pub running_again: f64,
    /// Of the message to one task manager, with its share of the checkpoint.
    pub restore_bytes: u64,
    /// From the leader's end until another leads.
    pub elected: f64,
    /// Until all task managers are registered there.
    pub adopted: f64,
    /// Until a checkpoint is complete under it.
    pub next_checkpoint: f64,
    /// Share of the simulation in the CPU time of the whole run, in percent.
    pub simulation_share: f64,
}

/// Markdown.
pub fn table(sizes: &[Figures]) -> String {
    let ms = |value: f64| match value {
        value if value < 10.0 => format!("{value:.1} ms"),
        value if value < 10_000.0 => format!("{value:.0} ms"),
        value => format!("{:.1} s", value / 1000.0),
    };
    let kb = |bytes: u64| format!("{:.1} KB", bytes as f64 / 1000.0);
    let mut lines = Vec::new();
    let mut line = |name: &str, cell: &dyn Fn(&Figures) -> String| {
        let cells: Vec<String> = sizes.iter().map(cell).collect();
        lines.push(format!("| {name} | {} |", cells.join(" | ")));
    };
    line("Task managers", &|f| f.task_managers.to_string());
    line("Subtasks", &|f| f.subtasks.to_string());
    line("All task managers registered", &|f| ms(f.registered));
    line("Submission: job in the Raft log", &|f| ms(f.submitted));
    line("Submission: all deployments delivered", &|f| ms(f.deployed));
    line("Submission: job RUNNING", &|f| ms(f.running));
    line("Submission: job manager CPU", &|f| ms(f.placement_cpu));
    line("Submission: size of one deployment", &|f| {
        kb(f.deployment_bytes)
    });
    line("Heartbeat latency, median", &|f| ms(f.heartbeat_median));
    line("Heartbeat latency, p99", &|f| ms(f.heartbeat_p99));
    line("Heartbeat round: job manager CPU", &|f| ms(f.heartbeat_cpu));
    line("Checkpoint: all acknowledged", &|f| ms(f.acknowledged));
    line("Checkpoint: all notified", &|f| ms(f.complete));
    line("Checkpoint: job manager CPU", &|f| ms(f.checkpoint_cpu));
    line("Task manager loss: all deployments delivered", &|f| {
        ms(f.deployed_again)
    });
    line("Task manager loss: job RUNNING", &|f| ms(f.running_again));
    line("Task manager loss: size of one deployment", &|f| {
        kb(f.restore_bytes)
    });
    line("Leader failover: new leader elected", &|f| ms(f.elected));
    line("Leader failover: all task managers registered", &|f| {
        ms(f.adopted)
    });
    line("Leader failover: next checkpoint complete", &|f| {
        ms(f.next_checkpoint)
    });
    line("Simulation's share of total CPU", &|f| {
        format!("{:.0}%", f.simulation_share)
    });
    let rule = format!("| ---{} |", " | ---:".repeat(sizes.len()));
    lines.insert(1, rule);
    lines.join("\n")
}
