/** Protocol Buffers' 64-bit integers are bigints. An absent value is shown as a dash. */
type Value = number | bigint | null | undefined;

export const ABSENT = "–";

const whole = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat("en-US", { maximumSignificantDigits: 3 });
const compact = new Intl.NumberFormat("en-US", { notation: "compact", maximumSignificantDigits: 3 });

function formatter(format: (value: number) => string): (value: Value) => string {
  return (value) => (value === undefined || value === null || Number.isNaN(value) ? ABSENT : format(Number(value)));
}

/** 1,234,567 */
export const formatCount = formatter((value) => whole.format(value));

/** 1.23M */
export const formatCompact = formatter((value) => compact.format(Math.round(value * 100) / 100));

/** 1.23K/s */
export const formatRate = formatter((value) => `${formatCompact(value)}/s`);

/** 42% for 0.42 */
export const formatShare = formatter((value) => `${whole.format(value * 100)}%`);

const BYTE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];

/** 1.5 MiB */
export const formatBytes = formatter((value) => {
  let unit = 0;
  while (value >= 1000 && unit < BYTE_UNITS.length - 1) {
    value /= 1024;
    unit += 1;
  }
  return `${short.format(value)} ${BYTE_UNITS[unit]}`;
});

/** 350 ms, 4.2 s, 3 min 20 s, 2 h 5 min or 3 d 4 h, for milliseconds. */
export const formatDuration = formatter((ms) => {
  if (ms < 1000) return `${whole.format(Math.max(ms, 0))} ms`;
  if (ms < 10_000) return `${Math.floor(ms / 100) / 10} s`;
  const seconds = Math.floor(ms / 1000);
  const parts: [number, string][] = [
    [Math.floor(seconds / 86_400), "d"],
    [Math.floor(seconds / 3600) % 24, "h"],
    [Math.floor(seconds / 60) % 60, "min"],
    [seconds % 60, "s"],
  ];
  const first = parts.findIndex(([count]) => count > 0);
  return parts
    .slice(first, first + 2)
    .filter(([count]) => count > 0)
    .map(([count, unit]) => `${whole.format(count)} ${unit}`)
    .join(" ");
});

/** "just now" or "3 min ago", for an age in milliseconds. */
export const formatAge = formatter((ms) =>
  ms < 10_000 ? "just now" : `${formatDuration(ms).split(" ").slice(0, 2).join(" ")} ago`,
);

const pad = (value: number, digits = 2) => String(value).padStart(digits, "0");

function dateFormatter(format: (date: Date) => string) {
  return formatter((ms) => {
    const date = new Date(ms);
    return Number.isNaN(date.getTime()) ? ABSENT : format(date);
  });
}

/** 14:03:05, in the browser's time zone, for milliseconds since the epoch. */
export const formatClock = dateFormatter((date) =>
  [date.getHours(), date.getMinutes(), date.getSeconds()].map((part) => pad(part)).join(":"),
);

/** 2025-03-01 14:03:05, in the browser's time zone. */
export const formatTime = dateFormatter(
  (date) =>
    `${pad(date.getFullYear(), 4)}-${pad(date.getMonth() + 1)}-${pad(date.getDate())} ${formatClock(date.getTime())}`,
);

/** "1 slot" or "2 slots" */
export function plural(count: number | bigint, noun: string): string {
  return `${formatCount(count)} ${noun}${Number(count) === 1 ? "" : "s"}`;
}

/** Leaves a leading identifier alone, such as `orders.sql` or `parallelism:`. */
export function capitalize(text: string): string {
  return text.replace(/^[a-z](?=[a-z]*([ ,]|$))/, (letter) => letter.toUpperCase());
}

/** "Rolling back" for the generated enum member name ROLLING_BACK. A newer server may send an unknown number. */
export function enumLabel(name: string | undefined): string {
  return capitalize((name ?? "unknown").toLowerCase().replaceAll("_", " "));
}
