import { Group, SimpleGrid, Stack, Title } from "@mantine/core";
import { QueryState } from "../components/states";
import {
  BacklogChart,
  LagChart,
  LoadChart,
  NoMetrics,
  ThroughputChart,
  useMetricHistory,
  type Subject,
} from "./charts";

export function MetricCharts({ subject }: { subject: Subject }) {
  const { query, picker } = useMetricHistory(subject);
  return (
    <Stack gap="xs">
      <Group justify="space-between">
        <Title order={2}>Metrics</Title>
        {picker}
      </Group>
      <QueryState query={query}>
        {(history) =>
          history.samples.length === 0 ? (
            <NoMetrics />
          ) : (
            <SimpleGrid cols={{ base: 1, md: 2 }}>
              <ThroughputChart history={history} />
              <LagChart history={history} />
              <LoadChart history={history} />
              <BacklogChart history={history} />
            </SimpleGrid>
          )
        }
      </QueryState>
    </Stack>
  );
}
