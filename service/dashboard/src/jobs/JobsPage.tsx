import { Anchor, Button, Group, SegmentedControl, Table, Text, TextInput } from "@mantine/core";
import { SearchIcon } from "@primer/octicons-react";
import { Link } from "react-router";
import { api } from "../api/clients";
import { usePoll } from "../api/usePoll";
import { Page } from "../components/Page";
import { Panel } from "../components/Panel";
import { Empty, QueryState } from "../components/states";
import { ABSENT, formatCount, formatDuration, formatRate, formatTime } from "../format";
import { JobState, type JobSummary } from "../gen/weir/v1/api_pb";
import type { MetricSample } from "../gen/weir/v1/monitor_pb";
import { applicationPath, jobPath } from "../paths";
import { useUrlState } from "../useUrlState";
import { HeaderRow, numeric } from "../components/HeaderRow";
import { JobStateBadge } from "./JobStateBadge";
import { durationMs, hasEnded } from "./model";
import { usePaged } from "../components/usePaged";

const FILTERS = [
  { value: "all", label: "All", accepts: () => true },
  { value: "active", label: "Active", accepts: (job: JobSummary) => !hasEnded(job) },
  { value: "ended", label: "Ended", accepts: hasEnded },
  { value: "failed", label: "Failed", accepts: (job: JobSummary) => job.state === JobState.FAILED },
];

export default function JobsPage() {
  const query = usePoll(["jobs"], (options) => api.jobs.listJobs({}, options));
  return (
    <Page title="Jobs" description="All active jobs, and those that have ended recently.">
      <QueryState query={query}>
        {({ jobs }) => (jobs.length > 0 ? <JobList jobs={jobs} now={query.dataUpdatedAt} /> : <NoJobs />)}
      </QueryState>
    </Page>
  );
}

function NoJobs() {
  const action = (
    <Button component={Link} to="/sql">
      Open the SQL editor
    </Button>
  );
  return (
    <Panel>
      <Empty title="No jobs yet" action={action}>
        Applications, SQL queries and <code>weir job run</code> all run as jobs.
      </Empty>
    </Panel>
  );
}

function JobList({ jobs, now }: { jobs: JobSummary[]; now: number }) {
  const [search, setSearch] = useUrlState("search");
  const [state, setState] = useUrlState("state", "all");
  const needle = search.trim().toLowerCase();
  const shown = jobs
    .filter((job) => FILTERS.find((filter) => filter.value === state)?.accepts(job) ?? true)
    .filter((job) => [job.name, job.jobId, job.application].some((text) => text.toLowerCase().includes(needle)))
    .sort((a, b) => Number(hasEnded(a)) - Number(hasEnded(b)) || Number(b.submittedMs - a.submittedMs));
  const filters = FILTERS.map(({ value, label, accepts }) => ({
    value,
    label: `${label} (${formatCount(jobs.filter(accepts).length)})`,
  }));
  return (
    <>
      <Group gap="sm">
        <TextInput
          w={320}
          type="search"
          aria-label="Search jobs"
          placeholder="Search by name, ID or application"
          leftSection={<SearchIcon />}
          value={search}
          onChange={(event) => setSearch(event.currentTarget.value)}
        />
        <SegmentedControl aria-label="State" data={filters} value={state} onChange={setState} />
      </Group>
      <Panel flush>
        {shown.length > 0 ? (
          <JobTable key={`${state}/${needle}`} jobs={shown} now={now} />
        ) : (
          <Empty title="No job matches">Change the search or the state filter.</Empty>
        )}
      </Panel>
    </>
  );
}

function JobTable({ jobs, now }: { jobs: JobSummary[]; now: number }) {
  const metrics = usePoll(["jobs", "latest-metrics"], (options) => api.monitor.listRecentMetrics({}, options));
  const samples = new Map(metrics.data?.jobs.map((job) => [job.jobId, job.samples.at(-1)]));
  const { page, pager } = usePaged(jobs, 50);
  const figures = numeric("Parallelism", "Input", "Lag", "Restarts", "Started", "Duration");
  return (
    <>
      <Table aria-label="Jobs">
        <HeaderRow headings={["Name", "State", "Application", ...figures]} />
        <Table.Tbody>
          {page.map((job) => (
            <JobRow key={job.jobId} job={job} sample={samples.get(job.jobId)} now={now} />
          ))}
        </Table.Tbody>
      </Table>
      {pager}
    </>
  );
}

function JobRow({ job, sample, now }: { job: JobSummary; sample?: MetricSample; now: number }) {
  return (
    <Table.Tr>
      <Table.Td maw={420}>
        <Anchor component={Link} to={jobPath(job.jobId)} size="sm" fw={500} display="block" truncate title={job.name}>
          {job.name || job.jobId}
        </Anchor>
        <Text c="dimmed" ff="monospace" size="xs">
          {job.jobId}
        </Text>
      </Table.Td>
      <Table.Td>
        <JobStateBadge state={job.state} />
      </Table.Td>
      <Table.Td maw={240}>
        {job.application ? (
          <Anchor component={Link} to={applicationPath(job.application)} size="sm" display="block" truncate>
            {job.application}
          </Anchor>
        ) : (
          ABSENT
        )}
      </Table.Td>
      <Table.Td className="numeric">{job.parallelism || ABSENT}</Table.Td>
      <Table.Td className="numeric">{formatRate(sample?.recordsInPerSecond)}</Table.Td>
      <Table.Td className="numeric">{formatDuration(sample?.lagMs)}</Table.Td>
      <Table.Td className="numeric">{formatCount(job.restarts)}</Table.Td>
      <Table.Td className="numeric">{formatTime(job.submittedMs)}</Table.Td>
      <Table.Td className="numeric">{formatDuration(durationMs(job, now))}</Table.Td>
    </Table.Tr>
  );
}
