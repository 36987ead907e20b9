import { Anchor, SimpleGrid, Stack } from "@mantine/core";
import { Link } from "react-router";
import { Age } from "../../components/Age";
import { Facts } from "../../components/Facts";
import { Panel } from "../../components/Panel";
import { Prose } from "../../components/Prose";
import { Stat, Stats } from "../../components/Stat";
import { ABSENT, formatBytes, formatCount, formatDuration, formatRate, formatTime } from "../../format";
import type { CheckpointInfo } from "../../gen/weir/v1/api_pb";
import type { ApplicationSummary, GetApplicationResponse } from "../../gen/weir/v1/application_pb";
import type { MetricSample } from "../../gen/weir/v1/monitor_pb";
import { RowProblems } from "../../jobs/RowProblems";
import { useRecentHistory } from "../../metrics/charts";
import { MetricCharts } from "../../metrics/MetricCharts";
import { applicationPath, jobPath } from "../../paths";
import { scalingPolicy } from "../spec";
import { isStopped, needsAttention } from "../status";
import { Configuration } from "./Configuration";
import { Pipeline } from "./Pipeline";

export interface DetailProps {
  application: ApplicationSummary;
  detail: GetApplicationResponse;
}

export function OverviewTab({ application, detail }: DetailProps) {
  const subject = { case: "application", value: application.name } as const;
  const recent = useRecentHistory(subject);
  const latest = isStopped(application) ? undefined : recent.data?.samples.at(-1);
  return (
    <Stack>
      <Figures application={application} detail={detail} latest={latest} />
      <Pipeline job={detail.job} lagMs={application.lagMs} />
      <RowProblems problems={detail.job?.rowProblems ?? []} />
      <MetricCharts subject={subject} />
      <SimpleGrid cols={{ base: 1, md: 2 }}>
        <Details application={application} detail={detail} />
        <Panel title="Configuration">{detail.version && <Configuration version={detail.version} />}</Panel>
      </SimpleGrid>
    </Stack>
  );
}

function Figures({ application, detail, latest }: DetailProps & { latest: MetricSample | undefined }) {
  const policy = scalingPolicy(detail.version?.spec);
  const checkpoint = detail.job?.checkpoints.reduce<CheckpointInfo | undefined>(
    (newest, it) => (newest && newest.completedMs > it.completedMs ? newest : it),
    undefined,
  );
  return (
    <Stats>
      <Stat
        label="Lag"
        value={formatDuration(application.lagMs)}
        detail={`Objective ${formatDuration(policy.maxLagMs)}`}
      />
      <Stat label="Records in" value={formatRate(latest?.recordsInPerSecond)} detail="Read by the sources" />
      <Stat label="Records out" value={formatRate(latest?.recordsOutPerSecond)} detail="Passed to the sinks" />
      <Stat
        label="Parallelism"
        value={application.parallelism || ABSENT}
        detail={policy.enabled ? `Autoscaling from ${policy.min} to ${policy.max}` : "Autoscaling is off"}
      />
      <Stat
        label="Last checkpoint"
        value={<Age ms={checkpoint?.completedMs ?? 0} now={detail.nowMs} />}
        detail={checkpoint && `${formatBytes(checkpoint.stateBytes)} in ${formatDuration(checkpoint.durationMs)}`}
      />
      <Stat label="Restarts" value={formatCount(detail.job?.job?.restarts)} detail="Of the latest job" />
    </Stats>
  );
}

function Details({ application, detail }: DetailProps) {
  const { name, jobId, health, version, tags } = application;
  const snapshot = detail.latestSnapshot;
  const link = (to: string, text: string) => (
    <Anchor component={Link} to={to} inherit>
      {text}
    </Anchor>
  );
  const tagLines = Object.entries(tags).map((tag) => tag.join(" = "));
  return (
    <Panel title="Details">
      <Facts
        entries={[
          ["Health", !needsAttention(application) && health?.cause && <Prose>{health.cause}</Prose>],
          ["Next step", !needsAttention(application) && health?.nextStep && <Prose>{health.nextStep}</Prose>],
          ["Job", jobId && link(jobPath(jobId), jobId)],
          ["Version", link(applicationPath(name, "versions"), `Version ${version}`)],
          ["Latest snapshot", snapshot ? link(applicationPath(name, "snapshots"), snapshot.name) : "None"],
          ["Task managers", application.dedicated ? "Dedicated" : "Shared"],
          ["Created", formatTime(application.createdMs)],
          ["Updated", formatTime(application.updatedMs)],
          ["Tags", tagLines.join("\n")],
        ]}
      />
    </Panel>
  );
}
