//! `weir job status`: one job in detail.

mod findings;
mod tables;

use weir_common::config::Config;
use weir_proto::v1;

use crate::args::JobCommand;
use crate::output::listing::with_command_apart;
use crate::output::terminal::Stream;

pub async fn run(config: &Config, command: JobCommand) -> anyhow::Result<()> {
    let (client, id) = command.resolve(config).await?;
    let answer = client.get_job(&id).await?;
    let text = text(&answer, Stream::Stdout.columns());
    let object = weir_status::job::status(&answer);
    command.cluster.format.print(text, object)
}

/// `columns` is the width of the terminal. Without one, sentences are not wrapped, so that they can
/// be searched.
fn text(answer: &v1::GetJobResponse, columns: Option<usize>) -> String {
    let lines = findings::lines(answer).into_iter();
    let fitted = |line: String| match columns {
        Some(_) => with_command_apart(&line, columns),
        None => line,
    };
    let lines: Vec<_> = lines.map(fitted).collect();
    let mut sections = vec![lines.join("\n")];
    sections.extend(tables::all(answer, columns));
    sections.join("\n\n")
}

#[cfg(test)]
mod tests;
