import { JobState, type GetJobResponse, type JobSummary, type VertexInfo } from "../gen/weir/v1/api_pb";
import { SubtaskState, type SubtaskActivity, type SubtaskMetrics } from "../gen/weir/v1/control_pb";
import { jobPath } from "../paths";

export interface Subtask {
  index: number;
  state: SubtaskState;
  address: string;
  metrics?: SubtaskMetrics;
  /** Absent unless the subtask is running. */
  activity?: SubtaskActivity;
}

/** Rates are sums over a vertex's subtasks, and shares of time are maxima. */
export interface Load {
  busy: number;
  externalWait: number;
  backpressured: number;
  recordsIn: number;
  recordsOut: number;
  /** Of a source whose connector reports them: the highest lag, and the sum of unread records. */
  lagMs?: number;
  unread?: number;
}

export interface Vertex {
  info: VertexInfo;
  subtasks: Subtask[];
  /** Absent unless a subtask is running. */
  load?: Load;
  /** One subtask gets far more records than the others. */
  skewed: boolean;
}

export function hasEnded(job: JobSummary): boolean {
  return [JobState.FINISHED, JobState.CANCELED, JobState.FAILED].includes(job.state);
}

export function durationMs(job: JobSummary, now: number | bigint): number {
  return Number(job.endedMs || now) - Number(job.submittedMs);
}

export function vertexPath(jobId: string, vertex: number): string {
  return `${jobPath(jobId)}?vertex=${vertex}`;
}

export function vertexLabel(name: string): string {
  return name.replaceAll(" -> ", " → ");
}

export const sum = (values: number[]) => values.reduce((total, value) => total + value, 0);
const max = (values: number[]) => values.reduce((highest, value) => Math.max(highest, value), 0);

/** Joins the job's vertices with the status and the activity of their subtasks. */
export function verticesOf(job: GetJobResponse): Vertex[] {
  const key = (id?: { vertex: number; index: number }) => `${id?.vertex ?? 0}/${id?.index ?? 0}`;
  const infos = new Map(job.subtasks.map((info) => [key(info.status?.subtask), info]));
  const activities = new Map(job.activity.map((activity) => [key(activity.subtask), activity]));
  return job.vertices.map((info) => {
    const subtasks = Array.from({ length: info.parallelism }, (_, index): Subtask => {
      const id = key({ vertex: info.id, index });
      const { status, address = "" } = infos.get(id) ?? {};
      const state = status?.state ?? SubtaskState.UNSPECIFIED;
      return { index, state, address, metrics: status?.metrics, activity: activities.get(id) };
    });
    const skewed = job.skewedSubtasks.some(({ vertex }) => vertex === info.id);
    return { info, subtasks, skewed, load: loadOf(subtasks.flatMap((subtask) => subtask.activity ?? [])) };
  });
}

function loadOf(activity: SubtaskActivity[]): Load | undefined {
  if (activity.length === 0) return undefined;
  const lags = activity.flatMap((it) => it.behindMs ?? []).map(Number);
  const unread = activity.flatMap((it) => it.pendingRecords ?? []).map(Number);
  return {
    busy: max(activity.map((it) => it.busy)),
    externalWait: max(activity.map((it) => it.externalWait)),
    backpressured: max(activity.map((it) => it.backpressured)),
    recordsIn: sum(activity.map((it) => it.recordsInPerSecond)),
    recordsOut: sum(activity.map((it) => it.recordsOutPerSecond)),
    lagMs: lags.length > 0 ? max(lags) : undefined,
    unread: unread.length > 0 ? sum(unread) : undefined,
  };
}

/** The sum of a counter over the subtasks, or undefined if none has reported. */
export function total(vertex: Vertex, counter: "recordsIn" | "recordsOut" | "stateBytes"): number | undefined {
  const reported = vertex.subtasks.flatMap((subtask) => subtask.metrics ?? []);
  return reported.length > 0 ? sum(reported.map((metrics) => Number(metrics[counter]))) : undefined;
}

export interface Distribution {
  /** By subtask index, from 0 to 1. */
  shares: number[];
  heaviest: number;
  /** The heaviest subtask's records divided by the mean. */
  skew: number;
}

/** How the records are spread over the subtasks: by current rates, or by totals while there is no traffic. */
export function distributionOf({ info, subtasks }: Vertex): Distribution | undefined {
  const isSource = info.inputs.length === 0;
  const rates = subtasks.map(
    ({ activity }) => (isSource ? activity?.recordsOutPerSecond : activity?.recordsInPerSecond) ?? 0,
  );
  const totals = subtasks.map(({ metrics }) => Number((isSource ? metrics?.recordsOut : metrics?.recordsIn) ?? 0));
  const records = sum(rates) > 0 ? rates : totals;
  const all = sum(records);
  if (subtasks.length < 2 || all === 0) return undefined;
  const most = max(records);
  return {
    shares: records.map((count) => count / all),
    heaviest: records.indexOf(most),
    skew: (most * records.length) / all,
  };
}

export const NO_WATERMARK = -(2n ** 63n);
const END_OF_INPUT = 2n ** 63n - 1n;

/** In UTC, like `weir job status`: a watermark of a TIMESTAMP column has no time zone to convert from. */
export function formatWatermark(ms: bigint | undefined): string {
  if (ms === undefined || ms === NO_WATERMARK) return "None";
  if (ms === END_OF_INPUT) return "End of input";
  const date = new Date(Number(ms));
  return Number.isNaN(date.getTime()) ? String(ms) : date.toISOString().replace("T", " ").replace("Z", "");
}
