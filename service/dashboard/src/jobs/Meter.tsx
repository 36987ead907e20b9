import { ABSENT, formatShare } from "../format";
import classes from "./Meter.module.css";

/** The ways in which a subtask spends its time, other than being idle. */
export const SHARES = [
  { key: "busy", label: "Busy", color: "red", meaning: "Processing records" },
  { key: "externalWait", label: "External wait", color: "yellow", meaning: "Waiting for a sink or a lookup" },
  { key: "backpressured", label: "Backpressured", color: "blue", meaning: "Waiting for a downstream vertex" },
] as const;

export const shareColor = (color: string) => `var(--mantine-color-${color}-6)`;

/** A share from 0 to 1, as a bar and a percentage. */
export function Meter({ value, color }: { value: number | undefined; color: string }) {
  return (
    <span className={classes.meter}>
      <span className={classes.track}>
        <span style={{ width: `${Math.min(value ?? 0, 1) * 100}%`, background: shareColor(color) }} />
      </span>
      <span className={classes.value}>{value === undefined ? ABSENT : formatShare(value)}</span>
    </span>
  );
}
