import { SegmentedControl } from "@mantine/core";
import { api } from "../api/clients";
import { usePoll } from "../api/usePoll";
import { Chart, type ChartMarker, type ChartSeries } from "../components/Chart";
import { DURATION_TICKS, WHOLE_TICKS } from "../components/chartOptions";
import { Panel } from "../components/Panel";
import { Empty } from "../components/states";
import { formatCompact, formatCount, formatDuration, formatRate, formatShare } from "../format";
import type { GetMetricHistoryResponse, MetricSample } from "../gen/weir/v1/monitor_pb";
import { useUrlState } from "../useUrlState";

const WINDOWS = [
  { value: "5m", label: "5 min", ms: 300_000, pollMs: 2000 },
  { value: "1h", label: "1 h", ms: 3_600_000, pollMs: 5000 },
  { value: "6h", label: "6 h", ms: 21_600_000, pollMs: 30_000 },
  { value: "24h", label: "24 h", ms: 86_400_000, pollMs: 30_000 },
] as const;

/** Samples that are more than this many intervals apart are not connected. */
const GAP_INTERVALS = 3;

/** A history that is shorter than the period fills the chart, once it is this long. */
const MIN_RANGE_MS = 60_000;

export interface Subject {
  case: "application" | "jobId";
  value: string;
}

export interface History extends GetMetricHistoryResponse {
  windowMs: number;
  endsNow: boolean;
}

function useHistory(subject: Subject, { ms, pollMs }: (typeof WINDOWS)[number]) {
  return usePoll<History>(
    ["metrics", subject, ms],
    async (options) => ({
      ...(await api.monitor.getMetricHistory({ subject, windowMs: BigInt(ms) }, options)),
      windowMs: ms,
      endsNow: subject.case === "application",
    }),
    { intervalMs: pollMs },
  );
}

/** The shortest period, whose last sample is current. */
export function useRecentHistory(subject: Subject) {
  return useHistory(subject, WINDOWS[0]);
}

/** The metrics in the period that the URL names, and the control that chooses it. */
export function useMetricHistory(subject: Subject) {
  const [value, setValue] = useUrlState("period", WINDOWS[0].value);
  const period = WINDOWS.find((window) => window.value === value) ?? WINDOWS[0];
  const query = useHistory(subject, period);
  const picker = (
    <SegmentedControl aria-label="Period" size="xs" data={[...WINDOWS]} value={period.value} onChange={setValue} />
  );
  return { query, picker };
}

type Line = Omit<ChartSeries, "values"> & { read: (sample: MetricSample) => number | bigint | undefined };

/** The samples, with an empty point in each gap. */
function points({ samples, intervalMs }: History): { time: number; sample?: MetricSample }[] {
  return samples.flatMap((sample, index) => {
    const point = { time: Number(sample.timeMs), sample };
    const previous = Number(samples[index - 1]?.timeMs ?? sample.timeMs);
    return point.time - previous > GAP_INTERVALS * Number(intervalMs) ? [{ time: previous + 1 }, point] : [point];
  });
}

interface HistoryChartProps {
  title: string;
  history: History;
  lines: Line[];
  markers?: ChartMarker[];
  height?: number;
}

function HistoryChart({ title, history, lines, markers, height }: HistoryChartProps) {
  const all = points(history);
  const series = lines.map(({ read, ...line }) => ({
    ...line,
    values: all.map(({ sample }) => {
      const value = sample && read(sample);
      return value === undefined ? null : Number(value);
    }),
  }));
  const times = all.map(({ time }) => time);
  // The period of a job that has ended is counted back from its end.
  const now = Number(history.nowMs);
  const end = history.endsNow ? now : (times.at(-1) ?? now);
  const start = Math.max(end - history.windowMs, Math.min(times[0] ?? end, end - MIN_RANGE_MS));
  return (
    <Panel title={title}>
      <Chart label={title} range={[start, end]} positions={times} {...{ series, markers, height }} />
    </Panel>
  );
}

export function NoMetrics() {
  return (
    <Panel>
      <Empty title="No metrics in this period">
        Weir records metrics while a job runs. They are lost when the leading job manager changes.
      </Empty>
    </Panel>
  );
}

export function LagChart({ history, objectiveMs }: { history: History; objectiveMs?: number }) {
  const lines: Line[] = [
    {
      label: "Lag",
      color: "orange",
      format: formatDuration,
      softMax: 1000,
      ticks: DURATION_TICKS,
      read: (it) => it.lagMs,
    },
  ];
  if (objectiveMs) {
    lines.push({
      label: "Lag objective",
      color: "gray",
      format: formatDuration,
      dashed: true,
      read: () => objectiveMs,
    });
  }
  const markers = history.decisions.map(({ timeMs, fromParallelism: from, toParallelism: to }) => ({
    time: Number(timeMs),
    label: from === to ? "hold" : `${from} → ${to}`,
  }));
  return <HistoryChart title="Lag" {...{ history, lines, markers }} />;
}

const PARALLELISM: Line[] = [
  {
    label: "Parallelism",
    color: "grape",
    format: formatCount,
    step: true,
    softMax: 4,
    ticks: WHOLE_TICKS,
    read: (it) => it.parallelism,
  },
];

export function ParallelismChart({ history }: { history: History }) {
  return <HistoryChart title="Parallelism" history={history} lines={PARALLELISM} height={120} />;
}

const THROUGHPUT: Line[] = [
  { label: "Records in", color: "blue", format: formatRate, read: (it) => it.recordsInPerSecond },
  { label: "Records out", color: "teal", format: formatRate, read: (it) => it.recordsOutPerSecond },
];

export function ThroughputChart({ history }: { history: History }) {
  return <HistoryChart title="Throughput" history={history} lines={THROUGHPUT} />;
}

const LOAD: Line[] = [
  { label: "Busy", color: "red", format: formatShare, softMax: 1, read: (it) => it.busy },
  { label: "Backpressured", color: "indigo", format: formatShare, read: (it) => it.backpressured },
];

export function LoadChart({ history }: { history: History }) {
  return <HistoryChart title="Highest subtask load" history={history} lines={LOAD} />;
}

const BACKLOG: Line[] = [
  { label: "Unread records", color: "cyan", format: formatCompact, softMax: 10, read: (it) => it.pendingRecords },
];

export function BacklogChart({ history }: { history: History }) {
  if (history.samples.every(({ pendingRecords }) => pendingRecords === undefined)) {
    return (
      <Panel title="Backlog">
        <Empty title="Not reported">No source of this job knows how many records are unread.</Empty>
      </Panel>
    );
  }
  return <HistoryChart title="Backlog" history={history} lines={BACKLOG} />;
}
