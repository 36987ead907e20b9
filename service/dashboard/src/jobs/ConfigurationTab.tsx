import { Stack, Table } from "@mantine/core";
import { api } from "../api/clients";
import { usePoll } from "../api/usePoll";
import { Panel } from "../components/Panel";
import { Empty, QueryState } from "../components/states";
import { formatCount, formatDuration } from "../format";
import type { GetJobResponse } from "../gen/weir/v1/api_pb";
import type { GetJobConfigResponse } from "../gen/weir/v1/monitor_pb";

/** A name and a value. Rows without a value are left out. */
type Entry = [string, string | undefined];

const UNLIMITED = 2 ** 32 - 1;

export function ConfigurationTab({ job, jobId }: { job: GetJobResponse; jobId: string }) {
  const query = usePoll(["job", jobId, "config"], (options) => api.monitor.getJobConfig({ jobId }, options), {
    intervalMs: false,
  });
  const unavailable = (
    <Panel>
      <Empty title="The configuration is not available">The job ended under an earlier leader.</Empty>
    </Panel>
  );
  return (
    <QueryState query={query}>
      {(config) =>
        config.available ? (
          <Stack>
            <Entries title="Execution" entries={execution(config, job.restoredFrom)} />
            <Entries title="Settings" entries={Object.entries(config.settings).sort()} code />
          </Stack>
        ) : (
          unavailable
        )
      }
    </QueryState>
  );
}

function execution({ checkpoint, restart, flinkVersion }: GetJobConfigResponse, restoredFrom: string): Entry[] {
  const entries: Entry[] = [
    ["Runtime", flinkVersion ? `Flink ${flinkVersion}` : "Native"],
    ["Started from", restoredFrom || "No state"],
  ];
  if (checkpoint) {
    entries.push(
      ["Checkpoint interval", checkpoint.intervalMs ? formatDuration(checkpoint.intervalMs) : "Off"],
      ["Checkpoint timeout", formatDuration(checkpoint.timeoutMs)],
      ["Unaligned checkpoints", checkpoint.unaligned ? "On" : "Off"],
      ["Retained checkpoints", formatCount(checkpoint.retained)],
      ["Checkpoint directory", checkpoint.directory || undefined],
      ["Savepoint directory", checkpoint.savepointDirectory || undefined],
    );
  }
  if (restart) {
    const delay = `${formatDuration(restart.initialBackoffMs)} to ${formatDuration(restart.maxBackoffMs)}`;
    entries.push(
      ["Restarts in a row", restart.maxAttempts === UNLIMITED ? "Unlimited" : formatCount(restart.maxAttempts)],
      ["Restart delay", restart.maxAttempts ? delay : undefined],
    );
  }
  return entries;
}

function Entries({ title, entries, code }: { title: string; entries: Entry[]; code?: boolean }) {
  const rows = entries.filter(([, value]) => value !== undefined);
  if (rows.length === 0) return null;
  return (
    <Panel title={title} flush>
      <Table layout="fixed" className={code ? "mono" : undefined}>
        <Table.Tbody>
          {rows.map(([name, value]) => (
            <Table.Tr key={name}>
              <Table.Td w="35%" c="dimmed" className="prewrap">
                {name}
              </Table.Td>
              <Table.Td className="prewrap">{value}</Table.Td>
            </Table.Tr>
          ))}
        </Table.Tbody>
      </Table>
    </Panel>
  );
}
