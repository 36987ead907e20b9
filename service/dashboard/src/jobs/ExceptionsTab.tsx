import { Accordion, Badge, Code, Group, Text } from "@mantine/core";
import { api } from "../api/clients";
import { usePoll } from "../api/usePoll";
import { Panel } from "../components/Panel";
import { Empty, QueryState } from "../components/states";
import { formatTime } from "../format";
import type { FailureRecord, ListFailuresResponse } from "../gen/weir/v1/monitor_pb";
import { vertexLabel } from "./model";

export function ExceptionsTab({ jobId }: { jobId: string }) {
  const query = usePoll(["job", jobId, "failures"], (options) => api.monitor.listFailures({ jobId }, options));
  return <QueryState query={query}>{(history) => <Failures history={history} />}</QueryState>;
}

const keyOf = ({ attempt, failure }: FailureRecord) => `${attempt}/${failure?.timeMs}/${failure?.subtask}`;

function Failures({ history: { failures, truncated } }: { history: ListFailuresResponse }) {
  if (failures.length === 0) {
    return (
      <Panel>
        <Empty title="No exceptions">The job has not failed.</Empty>
      </Panel>
    );
  }
  return (
    <Panel title="Exception history" description={`Newest first.${truncated ? " Older ones are not kept." : ""}`} flush>
      <Accordion multiple defaultValue={failures.slice(0, 1).map(keyOf)} chevronPosition="left">
        {failures.map((record) => (
          <Failure key={keyOf(record)} record={record} />
        ))}
      </Accordion>
    </Panel>
  );
}

function Failure({ record }: { record: FailureRecord }) {
  const { failure, details, attempt, fatal } = record;
  const place = [
    failure?.timeMs && formatTime(failure.timeMs),
    attempt && `attempt ${attempt}`,
    failure?.operator && vertexLabel(failure.operator),
    failure?.subtask !== undefined && `subtask ${failure.subtask}`,
    failure?.address && `task manager ${failure.address}`,
  ];
  return (
    <Accordion.Item value={keyOf(record)}>
      <Accordion.Control>
        <Group gap="sm" wrap="nowrap" justify="space-between" pr="md">
          <Text component="span" size="sm" fw={500} lineClamp={2} className="prewrap">
            {failure?.message}
          </Text>
          <Badge color={fatal ? "red" : "orange"}>{fatal ? "Job failed" : "Restarted"}</Badge>
        </Group>
        <Text component="span" size="xs" c="dimmed">
          {place.filter(Boolean).join(" · ")}
        </Text>
      </Accordion.Control>
      <Accordion.Panel>
        <Code block tabIndex={0} mah={480} style={{ whiteSpace: "pre-wrap", overflowWrap: "anywhere" }}>
          {details || failure?.message}
        </Code>
      </Accordion.Panel>
    </Accordion.Item>
  );
}
