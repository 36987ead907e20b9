import { Anchor, Table, Text, UnstyledButton } from "@mantine/core";
import { ArrowDownIcon, ArrowUpIcon } from "@primer/octicons-react";
import { memo } from "react";
import { Link } from "react-router";
import { Prose } from "../components/Prose";
import { Sparkline } from "../components/Sparkline";
import { ABSENT, formatDuration, formatRate } from "../format";
import { applicationPath } from "../paths";
import type { Row } from "./listRows";
import { CODE_KINDS } from "./spec";
import { ApplicationStatusBadge, HealthBadge, isStopped, needsAttention } from "./status";

const COLUMNS = [
  { key: "name", label: "Name", width: { base: "46%", sm: "24%" } },
  { key: "health", label: "Health" },
  { key: "status", label: "Status", width: 140, from: "md" },
  { key: "lag", label: "Lag", width: 160, numeric: true, from: "sm" },
  { key: "input", label: "Records in", width: 160, numeric: true, from: "sm" },
  { key: "output", label: "Records out", width: 116, numeric: true, from: "xl" },
  { key: "parallelism", label: "Parallelism", width: 112, numeric: true, from: "lg" },
  { key: "version", label: "Version", width: 92, numeric: true, from: "xl" },
];

interface SortProps {
  sort: string;
  onSort: (sort: string) => void;
}

export function ApplicationTable({ rows, ...sorting }: { rows: Row[] } & SortProps) {
  return (
    <Table aria-label="Applications" layout="fixed">
      <Table.Thead>
        <Table.Tr>
          {COLUMNS.map((column) => (
            <SortHeader key={column.key} column={column} {...sorting} />
          ))}
        </Table.Tr>
      </Table.Thead>
      <Table.Tbody>
        {rows.map((row) => (
          <ApplicationRow key={row.application.name} {...row} />
        ))}
      </Table.Tbody>
    </Table>
  );
}

function SortHeader({ column, sort, onSort }: { column: (typeof COLUMNS)[number] } & SortProps) {
  const { key, label, width, numeric, from } = column;
  const order = sort === key ? "ascending" : sort === `-${key}` ? "descending" : undefined;
  const descendNext = order ? order === "ascending" : numeric;
  return (
    <Table.Th w={width} visibleFrom={from} aria-sort={order} className={numeric ? "numeric" : undefined}>
      <UnstyledButton fz="inherit" fw="inherit" onClick={() => onSort(descendNext ? `-${key}` : key)}>
        {label} {order === "ascending" && <ArrowUpIcon size={12} />}
        {order === "descending" && <ArrowDownIcon size={12} />}
      </UnstyledButton>
    </Table.Th>
  );
}

/** A poll keeps unchanged messages identical, so only the rows that changed are rendered again. */
const ApplicationRow = memo(function ApplicationRow({ application, samples = [] }: Row) {
  const { name, description, health } = application;
  const latest = samples.at(-1);
  return (
    <Table.Tr>
      <Table.Td>
        <Anchor component={Link} to={applicationPath(name)} size="sm" fw={600} className="prewrap">
          {name}
        </Anchor>
        <Text size="xs" c="dimmed" truncate title={description}>
          {[CODE_KINDS[application.codeKind], description].filter(Boolean).join(" · ")}
        </Text>
      </Table.Td>
      <Table.Td>
        <HealthBadge application={application} />
        {health && needsAttention(application) && (
          <Text size="xs" c="dimmed" lineClamp={2} title={health.cause}>
            <Prose>{health.cause}</Prose>
          </Text>
        )}
      </Table.Td>
      <Table.Td visibleFrom="md">
        <ApplicationStatusBadge application={application} />
      </Table.Td>
      <Table.Td className="numeric" visibleFrom="sm">
        <Sparkline color="orange" softMax={1000} values={samples.flatMap(({ lagMs }) => lagMs ?? []).map(Number)}>
          {formatDuration(application.lagMs)}
        </Sparkline>
      </Table.Td>
      <Table.Td className="numeric" visibleFrom="sm">
        <Sparkline color="blue" softMax={1} values={samples.map((sample) => sample.recordsInPerSecond)}>
          {formatRate(latest?.recordsInPerSecond)}
        </Sparkline>
      </Table.Td>
      <Table.Td className="numeric" visibleFrom="xl">
        {formatRate(latest?.recordsOutPerSecond)}
      </Table.Td>
      <Table.Td className="numeric" visibleFrom="lg">
        {isStopped(application) ? ABSENT : application.parallelism}
      </Table.Td>
      <Table.Td className="numeric" visibleFrom="xl">
        {String(application.version)}
      </Table.Td>
    </Table.Tr>
  );
});
