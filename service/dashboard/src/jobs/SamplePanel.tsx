import { NativeSelect, Stack, Table, Text } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { useEffect, useEffectEvent, useState } from "react";
import { api } from "../api/clients";
import { useDenial } from "../auth/session";
import { ActionButton } from "../components/ActionButton";
import { HeaderRow } from "../components/HeaderRow";
import { Panel } from "../components/Panel";
import { Empty, ErrorAlert } from "../components/states";
import { capitalize } from "../format";
import { JobState, type JobSummary, type VertexInfo } from "../gen/weir/v1/api_pb";
import type { OperatorSample } from "../gen/weir/v1/inspect_pb";
import { isNumeric } from "../sql/results/cells";
import { CHANGE_SYMBOLS } from "../sql/results/ResultBuffer";

/** On a narrow screen the table scrolls, instead of wrapping a value as short as a timestamp. */
const UNWRAPPED_CHARACTERS = 30;
const DURATIONS = [5, 20, 60].map((seconds) => ({ value: String(seconds * 1000), label: `Up to ${seconds} s` }));

interface SamplePanelProps {
  summary: JobSummary;
  vertex: VertexInfo;
  /** Takes a sample as soon as an operator is chosen. */
  eager?: boolean;
}

export function SamplePanel({ summary, vertex, eager = false }: SamplePanelProps) {
  const { application, jobId } = summary;
  const first = vertex.operators.findLast(({ source, sink }) => source || sink) ?? vertex.operators.at(-1);
  const [operator, setOperator] = useState(first?.uid ?? "");
  const [duration, setDuration] = useState("5000");
  const sampling = useMutation({
    mutationFn: () => api.inspect.sampleRows({ application, jobId, operator, durationMs: BigInt(duration) }),
  });
  const unavailable = useDenial("application") ?? obstacle(summary, vertex);
  const sampleEagerly = useEffectEvent(() => {
    if (eager && !unavailable) sampling.mutate();
  });
  useEffect(() => sampleEagerly(), [operator]);
  const actions = (
    <>
      <NativeSelect
        size="xs"
        maw={280}
        aria-label="Operator to sample"
        data={vertex.operators.map(({ uid, name }) => ({ value: uid, label: name }))}
        value={operator}
        onChange={(event) => {
          setOperator(event.currentTarget.value);
          sampling.reset();
        }}
      />
      <NativeSelect
        size="xs"
        aria-label="Time to wait for rows"
        data={DURATIONS}
        value={duration}
        onChange={(event) => setDuration(event.currentTarget.value)}
      />
      <ActionButton
        scope="application"
        size="xs"
        unavailable={unavailable}
        loading={sampling.isPending}
        onClick={() => sampling.mutate()}
      >
        Sample rows
      </ActionButton>
    </>
  );
  const sample = sampling.data?.samples[0];
  return (
    <Panel
      title="Sample"
      description="The next rows that an operator emits or a sink receives."
      actions={actions}
      flush
    >
      {eager && unavailable && !sample && <Empty title="No sample">{unavailable}</Empty>}
      {sampling.isPending && <Empty title="Waiting for rows" />}
      {sampling.error && <ErrorAlert title="Cannot sample rows" error={sampling.error} />}
      {sample && <Sample sample={sample} />}
    </Panel>
  );
}

function obstacle({ state }: JobSummary, { flinkId }: VertexInfo): string | undefined {
  if (flinkId) return "The rows of a Flink program cannot be sampled.";
  return state === JobState.RUNNING ? undefined : "The job is not running.";
}

function Sample({ sample }: { sample: OperatorSample }) {
  const { rows, truncated, warnings } = sample;
  const notes = truncated ? [...warnings, "The sample has ended at its size limit."] : warnings;
  return (
    <Stack gap={0}>
      {notes.map((note) => (
        <Text key={note} size="sm" px="md" pb="xs">
          {capitalize(note)}
        </Text>
      ))}
      {rows.length > 0 && <Rows sample={sample} />}
      {rows.length === 0 && !truncated && (
        <Empty title="No rows in this time">Wait longer, or sample an earlier operator.</Empty>
      )}
    </Stack>
  );
}

function Rows({ sample: { columns, rows } }: { sample: OperatorSample }) {
  const headings = columns.map((column) => (isNumeric(column) ? { numeric: column.name } : column.name));
  return (
    <Table aria-label="Sampled rows">
      <HeaderRow headings={["op", ...headings]} />
      <Table.Tbody className="mono">
        {rows.map(({ kind, values }, row) => (
          <Table.Tr key={row}>
            <Table.Td>{CHANGE_SYMBOLS[kind]}</Table.Td>
            {values.map(({ text }, column) => (
              <Table.Td
                key={column}
                className={isNumeric(columns[column]) ? "numeric" : "prewrap"}
                miw={`calc(${Math.min(text?.length ?? 4, UNWRAPPED_CHARACTERS)}ch + 2.25rem)`}
              >
                {text ?? <i>NULL</i>}
              </Table.Td>
            ))}
          </Table.Tr>
        ))}
      </Table.Tbody>
    </Table>
  );
}
