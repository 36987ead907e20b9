import { Anchor, Group, Stack, Table, Text } from "@mantine/core";
import { Link } from "react-router";
import { Panel } from "../../components/Panel";
import { Prose } from "../../components/Prose";
import { Empty, QueryState } from "../../components/states";
import { formatDuration, formatTime } from "../../format";
import type { ScalingDecision } from "../../gen/weir/v1/monitor_pb";
import { LagChart, NoMetrics, ParallelismChart, useMetricHistory } from "../../metrics/charts";
import { applicationPath, deployPath } from "../../paths";
import { scalingPolicy } from "../spec";
import type { DetailProps } from "./OverviewTab";

export function AutoscalingTab({ application: { name }, detail }: DetailProps) {
  const { query, picker } = useMetricHistory({ case: "application", value: name });
  const { enabled, min, max, maxLagMs } = scalingPolicy(detail.version?.spec);
  return (
    <Stack>
      <Group justify="space-between">
        <Text size="sm">
          {enabled
            ? `Weir scales between ${min} and ${max} to keep the lag under ${formatDuration(maxLagMs)}.`
            : "Autoscaling is off."}{" "}
          <Anchor component={Link} to={deployPath(name)} inherit>
            Configure
          </Anchor>
        </Text>
        {picker}
      </Group>
      {detail.autoscaling && (
        <Panel title="Latest decision">
          <Prose>{detail.autoscaling}</Prose>
        </Panel>
      )}
      <QueryState query={query}>
        {(history) => (
          <>
            {history.samples.length ? (
              <>
                <LagChart history={history} objectiveMs={maxLagMs} />
                <ParallelismChart history={history} />
              </>
            ) : (
              <NoMetrics />
            )}
            <Panel title="Decisions" flush>
              <Decisions name={name} decisions={history.decisions} />
            </Panel>
          </>
        )}
      </QueryState>
    </Stack>
  );
}

function Decisions({ name, decisions }: { name: string; decisions: ScalingDecision[] }) {
  if (decisions.length === 0) {
    return (
      <Empty title="No decisions in this period">
        Earlier rescales are listed under{" "}
        <Anchor component={Link} to={applicationPath(name, "operations")} inherit>
          operations
        </Anchor>
        .
      </Empty>
    );
  }
  return (
    <Table aria-label="Decisions" miw={640}>
      <Table.Thead>
        <Table.Tr>
          <Table.Th w={180}>Time</Table.Th>
          <Table.Th w={110}>Parallelism</Table.Th>
          <Table.Th>Reason</Table.Th>
        </Table.Tr>
      </Table.Thead>
      <Table.Tbody>
        {decisions.toReversed().map(({ timeMs, fromParallelism: from, toParallelism: to, description }, index) => (
          <Table.Tr key={index}>
            <Table.Td className="nowrap">{formatTime(timeMs)}</Table.Td>
            <Table.Td fw={600}>{from === to ? from : `${from} → ${to}`}</Table.Td>
            <Table.Td>
              <Prose>{description}</Prose>
            </Table.Td>
          </Table.Tr>
        ))}
      </Table.Tbody>
    </Table>
  );
}
