import { Anchor, Code, Stack, Table, Text } from "@mantine/core";
import { useState } from "react";
import { Dialog } from "../components/ConfirmDialog";
import { StatusBadge, type Tone } from "../components/StatusBadge";
import { ABSENT, capitalize, enumLabel, formatBytes, formatDuration, formatTime } from "../format";
import type { VertexInfo } from "../gen/weir/v1/api_pb";
import { CheckpointStats_Status as Status, type CheckpointStats } from "../gen/weir/v1/monitor_pb";
import { HeaderRow, numeric } from "../components/HeaderRow";
import { vertexLabel } from "./model";
import { usePaged } from "../components/usePaged";

const TONES: Partial<Record<Status, Tone>> = { [Status.COMPLETED]: "good", [Status.FAILED]: "bad" };

function kindOf({ savepoint, stopsJob, unaligned }: CheckpointStats): string {
  if (savepoint) return stopsJob ? "Stop with savepoint" : "Savepoint";
  return unaligned ? "Unaligned checkpoint" : "Checkpoint";
}

export function CheckpointTable({ checkpoints, vertices }: { checkpoints: CheckpointStats[]; vertices: VertexInfo[] }) {
  const [opened, setOpened] = useState<CheckpointStats>();
  const { page, pager } = usePaged(checkpoints, 20);
  // The details stay open when the checkpoint leaves the history.
  const details = checkpoints.find(({ checkpointId }) => checkpointId === opened?.checkpointId) ?? opened;
  const figures = numeric("Triggered", "Duration", "Acknowledged", "State", "Uploaded");
  return (
    <>
      <Table>
        <HeaderRow headings={["ID", "Status", "Type", ...figures]} />
        <Table.Tbody>
          {page.map((checkpoint) => (
            <Row key={String(checkpoint.checkpointId)} checkpoint={checkpoint} onOpen={() => setOpened(checkpoint)} />
          ))}
        </Table.Tbody>
      </Table>
      {pager}
      {details && <Details checkpoint={details} vertices={vertices} onClose={() => setOpened(undefined)} />}
    </>
  );
}

function Row({ checkpoint, onOpen }: { checkpoint: CheckpointStats; onOpen: () => void }) {
  const { checkpointId, status, failure, acknowledgedSubtasks, totalSubtasks } = checkpoint;
  const size = (bytes: bigint) => (status === Status.COMPLETED ? formatBytes(bytes) : ABSENT);
  return (
    <Table.Tr>
      <Table.Td>
        <Anchor
          component="button"
          size="sm"
          fw={500}
          aria-label={`Details of checkpoint ${checkpointId}`}
          onClick={onOpen}
        >
          #{String(checkpointId)}
        </Anchor>
      </Table.Td>
      <Table.Td maw={480}>
        <StatusBadge tone={TONES[status] ?? "progress"}>{enumLabel(Status[status])}</StatusBadge>
        {failure && (
          <Text size="xs" mt={4} lineClamp={2} className="prewrap">
            {capitalize(failure)}
          </Text>
        )}
      </Table.Td>
      <Table.Td className="nowrap">{kindOf(checkpoint)}</Table.Td>
      <Table.Td className="numeric">{formatTime(checkpoint.triggeredMs)}</Table.Td>
      <Table.Td className="numeric">{formatDuration(checkpoint.durationMs)}</Table.Td>
      <Table.Td className="numeric">{totalSubtasks ? `${acknowledgedSubtasks} of ${totalSubtasks}` : ABSENT}</Table.Td>
      <Table.Td className="numeric">{size(checkpoint.stateBytes)}</Table.Td>
      <Table.Td className="numeric">{size(checkpoint.uploadedBytes)}</Table.Td>
    </Table.Tr>
  );
}

interface DetailsProps {
  checkpoint: CheckpointStats;
  vertices: VertexInfo[];
  onClose: () => void;
}

function Details({ checkpoint, vertices, onClose }: DetailsProps) {
  const { checkpointId, failure, path, discarded } = checkpoint;
  const figures = numeric("Acknowledged", "Alignment", "Sync", "Async", "State", "Uploaded", "In flight");
  return (
    <Dialog title={`${kindOf(checkpoint)} ${checkpointId}`} size={1000} onClose={onClose}>
      <Stack gap="sm">
        {failure && (
          <Text size="sm" className="prewrap">
            {capitalize(failure)}
          </Text>
        )}
        {path && (
          <Text size="sm" className="prewrap">
            {discarded ? "No longer retained. It was at " : "Stored at "}
            <Code>{path}</Code>
          </Text>
        )}
        {checkpoint.vertices.length === 0 ? (
          <Text size="sm" c="dimmed">
            Statistics by vertex are not available for this checkpoint.
          </Text>
        ) : (
          <Table.ScrollContainer minWidth={800} type="native">
            <Table horizontalSpacing="xs">
              <HeaderRow headings={["Vertex", ...figures]} />
              <Table.Tbody>
                {checkpoint.vertices.map((part) => (
                  <Table.Tr key={part.vertexId}>
                    <Table.Td className="prewrap">
                      {vertexLabel(vertices.find(({ id }) => id === part.vertexId)?.name ?? `Vertex ${part.vertexId}`)}
                    </Table.Td>
                    {[
                      `${part.acknowledgedSubtasks} of ${part.totalSubtasks}`,
                      ...[part.alignmentMs, part.syncMs, part.asyncMs].map(formatDuration),
                      ...[part.stateBytes, part.uploadedBytes, part.inFlightBytes].map(formatBytes),
                    ].map((text, index) => (
                      <Table.Td key={index} className="numeric">
                        {text}
                      </Table.Td>
                    ))}
                  </Table.Tr>
                ))}
              </Table.Tbody>
            </Table>
          </Table.ScrollContainer>
        )}
      </Stack>
    </Dialog>
  );
}
