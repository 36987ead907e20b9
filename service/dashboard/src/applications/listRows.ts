import type { ApplicationSummary } from "../gen/weir/v1/application_pb";
import type { MetricSample, RecentMetrics } from "../gen/weir/v1/monitor_pb";
import { healthRank, isStopped, needsAttention } from "./status";

export interface Row {
  application: ApplicationSummary;
  /** Oldest first. Absent without an active job. */
  samples: MetricSample[] | undefined;
}

export const FILTERS = [
  { value: "all", label: "All", matches: () => true },
  { value: "unhealthy", label: "Unhealthy", matches: needsAttention },
  { value: "running", label: "Running", matches: (application: ApplicationSummary) => !isStopped(application) },
  { value: "stopped", label: "Stopped", matches: isStopped },
];

const SORT_KEYS = new Map<string, (row: Row) => number>([
  ["health", ({ application }) => healthRank(application)],
  ["status", ({ application }) => application.status],
  ["lag", ({ application }) => Number(application.lagMs ?? -1)],
  ["input", ({ samples }) => samples?.at(-1)?.recordsInPerSecond ?? -1],
  ["output", ({ samples }) => samples?.at(-1)?.recordsOutPerSecond ?? -1],
  ["parallelism", ({ application }) => application.parallelism],
  ["version", ({ application }) => Number(application.version)],
]);

/** A column, with a leading "-" for descending order. */
export const DEFAULT_SORT = "health";

const names = new Intl.Collator("en", { numeric: true });

function comparator(sort: string): (a: Row, b: Row) => number {
  const direction = sort.startsWith("-") ? -1 : 1;
  const key = SORT_KEYS.get(sort.replace(/^-/, ""));
  const byName = (a: Row, b: Row) => names.compare(a.application.name, b.application.name);
  return key ? (a, b) => direction * (key(a) - key(b)) || byName(a, b) : (a, b) => direction * byName(a, b);
}

function searchText({ name, description, tags }: ApplicationSummary): string {
  return [name, description, ...Object.entries(tags).map((tag) => tag.join("="))].join("\n").toLowerCase();
}

export function selectRows(
  applications: ApplicationSummary[],
  metrics: RecentMetrics[],
  { search, show, sort }: { search: string; show: string; sort: string },
): Row[] {
  const words = search.toLowerCase().split(/\s+/).filter(Boolean);
  const filter = FILTERS.find(({ value }) => value === show);
  const samples = new Map(metrics.map((job) => [job.application, job.samples]));
  return applications
    .filter((application) => filter?.matches(application) ?? true)
    .filter((application) => words.every((word) => searchText(application).includes(word)))
    .map((application) => ({
      application,
      samples: isStopped(application) ? undefined : samples.get(application.name),
    }))
    .sort(comparator(sort));
}
