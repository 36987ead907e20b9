import { Badge, Group, NativeSelect, Table, Text } from "@mantine/core";
import { useState } from "react";
import { Panel } from "../components/Panel";
import { ABSENT, enumLabel, formatBytes, formatCount, formatRate, formatShare } from "../format";
import type { Finding } from "../gen/weir/v1/api_pb";
import { SubtaskState } from "../gen/weir/v1/control_pb";
import { isBottleneck } from "./findings";
import { HeaderRow, numeric } from "../components/HeaderRow";
import { Meter, SHARES } from "./Meter";
import { distributionOf, formatWatermark, vertexLabel, type Distribution, type Subtask, type Vertex } from "./model";
import { usePaged } from "../components/usePaged";

const PAGE_SIZE = 16;
const ORDERS = [
  { value: "index", label: "By index" },
  { value: "records", label: "Most records first" },
  { value: "busy", label: "Busiest first" },
];

export function VertexPanel({ vertex, findings }: { vertex: Vertex; findings: Finding[] }) {
  const { info, subtasks } = vertex;
  const [order, setOrder] = useState("index");
  const distribution = distributionOf(vertex);
  const weight = ({ index, activity }: Subtask) => {
    if (order === "records") return distribution?.shares[index] ?? 0;
    return order === "busy" && activity ? activity.busy + activity.externalWait : 0;
  };
  const { page, pager } = usePaged(
    subtasks.toSorted((a, b) => weight(b) - weight(a)),
    PAGE_SIZE,
  );
  const bottleneck = findings.find((finding) => isBottleneck(finding) && finding.subtask?.vertex === info.id);
  const sort = subtasks.length > 2 && (
    <NativeSelect
      size="xs"
      aria-label="Order of subtasks"
      data={ORDERS}
      value={order}
      onChange={(event) => setOrder(event.currentTarget.value)}
    />
  );
  const headings = [
    ...["Subtask", "State", ...SHARES.map((share) => share.label)],
    ...(distribution ? ["Share of records"] : []),
    ...numeric("In", "Out", "State size", "Watermark (UTC)"),
  ];
  return (
    <Panel title={`Vertex ${info.id}: ${vertexLabel(info.name)}`} description={describe(vertex)} actions={sort} flush>
      {distribution && <Skew distribution={distribution} skewed={vertex.skewed} />}
      <Table aria-label="Subtasks">
        <HeaderRow headings={headings} />
        <Table.Tbody>
          {page.map((subtask) => (
            <SubtaskRow
              key={subtask.index}
              subtask={subtask}
              share={distribution?.shares[subtask.index]}
              limiting={bottleneck?.subtask?.index === subtask.index}
            />
          ))}
        </Table.Tbody>
      </Table>
      {pager}
    </Panel>
  );
}

function describe({ info }: Vertex): string {
  const parts = [`Parallelism ${info.parallelism}${info.fixedParallelism ? " (fixed)" : ""}`];
  if (info.maxParallelism && !info.fixedParallelism) parts.push(`maximum ${formatCount(info.maxParallelism)}`);
  return `${parts.join(", ")} · Operators: ${info.operators.map((operator) => operator.name).join(", ")}`;
}

function Skew({ distribution: { shares, heaviest, skew }, skewed }: { distribution: Distribution; skewed: boolean }) {
  return (
    <Group gap="xs" px="md" pb="xs">
      {skewed && <Badge color="orange">Skewed</Badge>}
      <Text size="sm">
        Subtask {heaviest} has {formatShare(shares[heaviest])} of the records, {skew.toFixed(1)} times the mean.
      </Text>
    </Group>
  );
}

function SubtaskRow({ subtask, share, limiting }: { subtask: Subtask; share?: number; limiting: boolean }) {
  const { index, state, address, metrics, activity } = subtask;
  return (
    <Table.Tr>
      <Table.Td>
        <Group gap="xs" wrap="nowrap">
          <span>{index}</span>
          {limiting && <Badge color="orange">Bottleneck</Badge>}
        </Group>
      </Table.Td>
      <Table.Td className="nowrap">
        {state === SubtaskState.UNSPECIFIED ? ABSENT : enumLabel(SubtaskState[state])}
        <Text size="xs" c="dimmed" title="Task manager">
          {address}
        </Text>
      </Table.Td>
      {SHARES.map(({ key, color }) => (
        <Table.Td key={key} w={130}>
          <Meter value={activity?.[key]} color={color} />
        </Table.Td>
      ))}
      {share !== undefined && (
        <Table.Td w={140}>
          <Meter value={share} color="violet" />
        </Table.Td>
      )}
      <Records rate={activity?.recordsInPerSecond} total={metrics?.recordsIn} />
      <Records rate={activity?.recordsOutPerSecond} total={metrics?.recordsOut} />
      <Table.Td className="numeric">{formatBytes(metrics?.stateBytes)}</Table.Td>
      <Table.Td className="numeric">{metrics ? formatWatermark(metrics.watermarkMs) : ABSENT}</Table.Td>
    </Table.Tr>
  );
}

function Records({ rate, total }: { rate?: number; total?: bigint }) {
  return (
    <Table.Td className="numeric">
      {formatRate(rate)}
      {total !== undefined && (
        <Text size="xs" c="dimmed">
          {formatCount(total)} total
        </Text>
      )}
    </Table.Td>
  );
}
