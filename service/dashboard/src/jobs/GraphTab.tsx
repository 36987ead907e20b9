import { Anchor, Badge, Group, Stack, Table } from "@mantine/core";
import { Link, useLocation, useSearchParams } from "react-router";
import { Panel } from "../components/Panel";
import { Empty } from "../components/states";
import { useReveal } from "../components/useReveal";
import { ABSENT, formatBytes, formatRate } from "../format";
import type { Finding, GetJobResponse } from "../gen/weir/v1/api_pb";
import { isBottleneck, vertexFlag } from "./findings";
import { JobGraph } from "./graph/JobGraph";
import { Legend } from "./graph/Legend";
import { HeaderRow, numeric } from "../components/HeaderRow";
import { Meter, SHARES } from "./Meter";
import { distributionOf, hasEnded, total, vertexLabel, vertexPath, verticesOf, type Vertex } from "./model";
import { SamplePanel } from "./SamplePanel";
import { VertexPanel } from "./VertexPanel";

export function GraphTab({ job, jobId }: { job: GetJobResponse; jobId: string }) {
  const [params] = useSearchParams();
  const navigation = useLocation().key;
  const vertices = verticesOf(job);
  const requested = vertices.find(({ info }) => String(info.id) === params.get("vertex"));
  const bottleneck = job.findings.find(isBottleneck)?.subtask?.vertex;
  const selected = requested ?? vertices.find(({ info }) => info.id === bottleneck) ?? vertices[0];
  const details = useReveal(requested && navigation);
  if (!selected) {
    return (
      <Panel>
        <Empty title="The graph is not available">This job ended before the cluster began to keep graphs.</Empty>
      </Panel>
    );
  }
  return (
    <Stack>
      <Panel
        title="Job graph"
        description="The highest value among the subtasks of each vertex."
        actions={<Legend />}
        flush
      >
        <JobGraph
          pathOf={(vertex) => vertexPath(jobId, vertex)}
          ended={job.job !== undefined && hasEnded(job.job)}
          vertices={vertices}
          findings={job.findings}
          selected={selected.info.id}
        />
      </Panel>
      <div ref={details} style={{ scrollMargin: "72px 0 16px" }}>
        <VertexPanel key={selected.info.id} vertex={selected} findings={job.findings} />
      </div>
      {job.job && <SamplePanel key={selected.info.id} summary={job.job} vertex={selected.info} />}
      {vertices.length > 1 && <VertexTable jobId={jobId} vertices={vertices} findings={job.findings} />}
    </Stack>
  );
}

function VertexTable({ jobId, vertices, findings }: { jobId: string; vertices: Vertex[]; findings: Finding[] }) {
  const figures = numeric("Parallelism", "In", "Out", "Skew", "State size");
  return (
    <Panel title="All vertices" flush>
      <Table>
        <HeaderRow headings={["Vertex", ...SHARES.map((share) => share.label), ...figures]} />
        <Table.Tbody>
          {vertices.map((vertex) => {
            const { info, load } = vertex;
            const flag = vertexFlag(findings, info.id);
            const skew = distributionOf(vertex)?.skew;
            return (
              <Table.Tr key={info.id}>
                <Table.Td maw={460}>
                  <Group gap="xs" wrap="nowrap">
                    <Anchor
                      component={Link}
                      to={vertexPath(jobId, info.id)}
                      replace
                      preventScrollReset
                      size="sm"
                      truncate
                    >
                      {vertexLabel(info.name)}
                    </Anchor>
                    {flag && <Badge color="orange">{flag}</Badge>}
                  </Group>
                </Table.Td>
                {SHARES.map(({ key, color }) => (
                  <Table.Td key={key} w={150}>
                    <Meter value={load?.[key]} color={color} />
                  </Table.Td>
                ))}
                <Table.Td className="numeric">{info.parallelism}</Table.Td>
                <Table.Td className="numeric">{formatRate(load?.recordsIn)}</Table.Td>
                <Table.Td className="numeric">{formatRate(load?.recordsOut)}</Table.Td>
                <Table.Td className="numeric">{skew ? `${skew.toFixed(1)}×` : ABSENT}</Table.Td>
                <Table.Td className="numeric">{formatBytes(total(vertex, "stateBytes"))}</Table.Td>
              </Table.Tr>
            );
          })}
        </Table.Tbody>
      </Table>
    </Panel>
  );
}
