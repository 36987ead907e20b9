import { Group, Table, Text } from "@mantine/core";
import { ActionButton } from "../../components/ActionButton";
import { HeaderRow, numeric } from "../../components/HeaderRow";
import { Panel } from "../../components/Panel";
import { Empty, QueryState } from "../../components/states";
import { StatusBadge, type Tone } from "../../components/StatusBadge";
import { usePaged } from "../../components/usePaged";
import { enumLabel, formatBytes, formatTime } from "../../format";
import {
  ApplicationSnapshot_Status as Status,
  ApplicationSnapshot_Trigger as Trigger,
  type ApplicationSnapshot,
} from "../../gen/weir/v1/application_pb";
import type { Action } from "../actions/action";
import { useSnapshots } from "../queries";

const PAGE_SIZE = 50;
const TONES: Partial<Record<Status, Tone>> = { [Status.READY]: "good", [Status.FAILED]: "bad" };

export function SnapshotsTab({ name, onAction }: { name: string; onAction: (action: Action) => void }) {
  const query = useSnapshots(name);
  const { page, pager } = usePaged(query.data?.snapshots.toReversed() ?? [], PAGE_SIZE);
  return (
    <QueryState query={query}>
      {({ snapshots }) => (
        <Panel flush>
          {snapshots.length === 0 ? (
            <Empty title="No snapshots yet">
              Weir takes a snapshot on request, on a schedule, and when the application stops or is updated.
            </Empty>
          ) : (
            <Table aria-label="Snapshots" miw={960}>
              <HeaderRow
                headings={[
                  "Name",
                  "Status",
                  "Trigger",
                  ...numeric("Version", "Size"),
                  "Created",
                  ...numeric("Actions"),
                ]}
              />
              <Table.Tbody>
                {page.map((snapshot) => (
                  <Row key={snapshot.name} snapshot={snapshot} onAction={onAction} />
                ))}
              </Table.Tbody>
            </Table>
          )}
          {pager}
        </Panel>
      )}
    </QueryState>
  );
}

function Row({ snapshot, onAction }: { snapshot: ApplicationSnapshot; onAction: (action: Action) => void }) {
  const { name, description, path, status, trigger, version, stateBytes, createdMs } = snapshot;
  const notReady = status === Status.READY ? undefined : "The snapshot is not ready.";
  const failure = snapshot.operations.find(({ error }) => error)?.error;
  return (
    <Table.Tr>
      <Table.Td className="prewrap">
        <Text size="sm" fw={500}>
          {name}
        </Text>
        <Text size="xs" c="dimmed">
          {[description, status === Status.FAILED ? failure : path].filter(Boolean).join("\n")}
        </Text>
      </Table.Td>
      <Table.Td>
        <StatusBadge tone={TONES[status] ?? "progress"}>{enumLabel(Status[status])}</StatusBadge>
      </Table.Td>
      <Table.Td>{enumLabel(Trigger[trigger])}</Table.Td>
      <Table.Td className="numeric">{String(version)}</Table.Td>
      <Table.Td className="numeric">{formatBytes(notReady ? undefined : stateBytes)}</Table.Td>
      <Table.Td className="nowrap">{formatTime(createdMs)}</Table.Td>
      <Table.Td>
        <Group gap={6} wrap="nowrap" justify="flex-end">
          <ActionButton
            scope="application"
            size="xs"
            unavailable={notReady}
            onClick={() => onAction({ kind: "restore", snapshot })}
          >
            Restore
          </ActionButton>
          <ActionButton
            scope="application"
            size="xs"
            unavailable={status === Status.FAILED ? undefined : notReady}
            onClick={() => onAction({ kind: "deleteSnapshot", snapshot })}
          >
            Delete
          </ActionButton>
        </Group>
      </Table.Td>
    </Table.Tr>
  );
}
