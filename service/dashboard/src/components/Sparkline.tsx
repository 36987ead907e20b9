import type { ReactNode } from "react";

const WIDTH = 56;
const HEIGHT = 18;

interface SparklineProps {
  values: number[];
  color: string;
  /** The scale reaches at least this value, so that noise does not look like a spike. */
  softMax: number;
  /** The current value. */
  children: ReactNode;
}

export function Sparkline({ values, color, softMax, children }: SparklineProps) {
  const max = Math.max(softMax, ...values);
  const points = values.map((value, index) => [(index / (values.length - 1)) * WIDTH, (1 - value / max) * HEIGHT]);
  return (
    <span className="sparkline">
      {values.length > 1 && (
        <svg width={WIDTH} height={HEIGHT} aria-hidden>
          <polyline points={points.join(" ")} stroke={`var(--mantine-color-${color}-5)`} />
        </svg>
      )}
      <span>{children}</span>
    </span>
  );
}
