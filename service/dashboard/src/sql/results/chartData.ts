import { SqlType_Kind as Kind, type SqlColumn } from "../../gen/weir/v1/sql_pb";
import { isNumeric, type Cell } from "./cells";

/** Indexes of columns. `group` splits a chart over time into lines. */
export interface Axes {
  x: number;
  y: number;
  group?: number;
}

export interface ChartData {
  positions: number[];
  categories?: string[];
  lines: { label: string; values: (number | null)[] }[];
  /** What the chart leaves out. */
  omission?: string;
}

export const LINE_COLORS = ["blue", "orange", "teal", "grape", "red", "cyan", "lime", "gray"];
const MAX_BARS = 50;

export function isTime(column: SqlColumn | undefined): boolean {
  return [Kind.DATE, Kind.TIMESTAMP, Kind.TIMESTAMP_LTZ].includes(column?.type?.kind ?? Kind.UNSPECIFIED);
}

/** The last number over the first time, with a line for each key. Without a time, a bar for each key. */
export function defaultAxes(columns: SqlColumn[]): Axes {
  const time = columns.findIndex(isTime);
  const key = columns.findIndex((column) => !isTime(column) && !isNumeric(column));
  const y = columns.findLastIndex(isNumeric);
  return time < 0 ? { x: Math.max(key, 0), y } : { x: time, y, group: key < 0 ? undefined : key };
}

/** Each row is one point or bar. Nothing is aggregated. */
export function chartData(rows: Cell[][], columns: SqlColumn[], axes: Axes): ChartData {
  const name = columns[axes.y]?.name ?? "";
  return isTime(columns[axes.x]) ? overTime(rows, axes, name) : asBars(rows, axes, name);
}

function asBars(rows: Cell[][], { x, y }: Axes, label: string): ChartData {
  const shown = rows.slice(0, MAX_BARS);
  return {
    positions: shown.map((_, index) => index),
    categories: shown.map((cells) => cells[x] ?? "NULL"),
    lines: [{ label, values: shown.map((cells) => toNumber(cells[y])) }],
    omission: rows.length > MAX_BARS ? `Only the first ${MAX_BARS} rows of the table are shown.` : undefined,
  };
}

function overTime(rows: Cell[][], { x, y, group }: Axes, name: string): ChartData {
  const points = rows
    .map((cells) => ({
      time: toTime(cells[x]),
      value: toNumber(cells[y]),
      label: group === undefined ? name : (cells[group] ?? "NULL"),
    }))
    .filter(({ time }) => !Number.isNaN(time));
  const labels = [...new Set(points.map(({ label }) => label))];
  const lines = new Map(labels.slice(0, LINE_COLORS.length).map((label) => [label, new Map<number, number | null>()]));
  const positions: number[] = [];
  for (const { time, value, label } of points.sort((a, b) => a.time - b.time)) {
    const line = lines.get(label);
    if (!line) continue;
    if (positions.at(-1) !== time || line.has(positions.length - 1)) positions.push(time);
    line.set(positions.length - 1, value);
  }
  return {
    positions,
    lines: [...lines].map(([label, line]) => ({ label, values: positions.map((_, at) => line.get(at) ?? null) })),
    omission:
      labels.length > lines.size ? `Only the first ${lines.size} of ${labels.length} lines are shown.` : undefined,
  };
}

function toNumber(cell: Cell | undefined): number | null {
  const value = Number(cell ?? NaN);
  return Number.isFinite(value) ? value : null;
}

/** Read as local time, so that the axis shows the same time as the table. */
function toTime(cell: Cell | undefined): number {
  const [date = "", clock = "00:00:00"] = (cell ?? "").split(" ");
  return Date.parse(`${date}T${clock}`);
}
