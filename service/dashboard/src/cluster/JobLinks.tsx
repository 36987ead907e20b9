import { Anchor, Text } from "@mantine/core";
import { Link } from "react-router";
import { api } from "../api/clients";
import { usePoll } from "../api/usePoll";
import { plural } from "../format";
import type { TaskManagerJob } from "../gen/weir/v1/api_pb";
import { jobPath } from "../paths";

const INTERVAL_MS = 5000;

export function useJobNames(): Map<string, string> {
  const query = usePoll(["job names"], (options) => api.jobs.listJobs({}, options), { intervalMs: INTERVAL_MS });
  return new Map(query.data?.jobs.map(({ jobId, name }) => [jobId, name]));
}

export function JobLinks({ jobs, names }: { jobs: TaskManagerJob[]; names: Map<string, string> }) {
  return jobs.map(({ jobId, slotSubtasks }) => (
    <Text key={jobId} size="xs" truncate maw={200}>
      <Anchor component={Link} to={jobPath(jobId)} inherit title={plural(slotSubtasks.length, "slot")}>
        {names.get(jobId) ?? jobId}
      </Anchor>
    </Text>
  ));
}
