import { Anchor } from "@mantine/core";
import { Link, useSearchParams } from "react-router";
import { Panel } from "../../components/Panel";
import { Empty } from "../../components/states";
import { useReveal } from "../../components/useReveal";
import type { GetJobResponse } from "../../gen/weir/v1/api_pb";
import { JobGraph } from "../../jobs/graph/JobGraph";
import { Legend } from "../../jobs/graph/Legend";
import { hasEnded, verticesOf, type Vertex } from "../../jobs/model";
import { SamplePanel } from "../../jobs/SamplePanel";
import { jobPath } from "../../paths";

/** The graph of the application's current or last job. A click on a vertex samples its rows. */
export function Pipeline({ job, lagMs }: { job: GetJobResponse | undefined; lagMs: bigint | undefined }) {
  const [params] = useSearchParams();
  const selected = job?.vertices.find(({ id }) => String(id) === params.get("vertex"));
  const sample = useReveal(selected && String(selected.id));
  if (!job?.job || job.vertices.length === 0) {
    return (
      <Panel title="Pipeline" flush>
        <Empty title="No job">The sources, operators and sinks appear here when the application starts.</Empty>
      </Panel>
    );
  }
  const { jobId } = job.job;
  const ended = hasEnded(job.job);
  const pathOf = (vertex: number) =>
    `?${new URLSearchParams({ ...Object.fromEntries(params), vertex: String(vertex) })}`;
  const hint = job.vertices.some(({ flinkId }) => flinkId) ? "A Flink program." : "Select a box to see its rows.";
  const description = (
    <>
      {ended ? "Not running. This is the pipeline of the last job." : hint}{" "}
      <Anchor component={Link} to={jobPath(jobId)} inherit underline="always">
        Open the job
      </Anchor>
    </>
  );
  return (
    <>
      <Panel title="Pipeline" description={description} actions={ended ? undefined : <Legend />} flush>
        <JobGraph
          vertices={withLag(verticesOf(job), lagMs)}
          findings={job.findings}
          ended={ended}
          selected={selected?.id}
          pathOf={pathOf}
        />
      </Panel>
      {selected && (
        <div ref={sample} style={{ scrollMargin: "72px 0 160px" }}>
          <SamplePanel key={`${jobId}/${selected.id}`} summary={job.job} vertex={selected} eager />
        </div>
      )}
    </>
  );
}

/** Few connectors know their lag in time. That of the application is the highest of its sources, so it fits a single one. */
function withLag(vertices: Vertex[], lagMs: bigint | undefined): Vertex[] {
  const [source, ...others] = vertices.filter(({ info }) => info.inputs.length === 0);
  if (lagMs === undefined || !source?.load || others.length > 0) return vertices;
  return vertices.with(vertices.indexOf(source), { ...source, load: { ...source.load, lagMs: Number(lagMs) } });
}
