import "uplot/dist/uPlot.min.css";
import { Group, Text, useComputedColorScheme, useMantineTheme } from "@mantine/core";
import { useElementSize } from "@mantine/hooks";
import { useEffect, useEffectEvent, useRef, useState } from "react";
import uPlot from "uplot";
import { formatClock, formatTime } from "../format";
import { chartOptions, type ChartContent } from "./chartOptions";

export type { ChartMarker, ChartSeries } from "./chartOptions";

interface TimeChartProps extends ChartContent {
  label: string;
  height?: number;
}

/** A line chart. Its legend shows the values under the pointer, or else the latest ones. */
export function TimeChart({ label, height = 180, ...content }: TimeChartProps) {
  const { times, series } = content;
  const { ref: container, width } = useElementSize<HTMLDivElement>();
  const theme = useMantineTheme();
  const dark = useComputedColorScheme() === "dark";
  const [hovered, setHovered] = useState<number | null>(null);
  const target = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(null);
  const latest = useRef(content);
  const color = (name: string) => theme.colors[name]?.[dark ? 4 : 7] ?? name;

  const create = useEffectEvent((element: HTMLElement) => {
    const look = { width, height, dark, color, font: theme.fontFamily };
    return new uPlot(
      chartOptions(look, () => latest.current, setHovered),
      plotData(content),
      element,
    );
  });
  useEffect(() => {
    latest.current = content;
  });
  const labels = series.map((line) => line.label).join();
  useEffect(() => {
    if (!target.current || width === 0) return;
    plot.current = create(target.current);
    return () => {
      plot.current?.destroy();
      plot.current = null;
    };
  }, [width, height, dark, labels]);
  useEffect(() => plot.current?.setData(plotData({ times, series })), [times, series]);

  const index = hovered ?? times.length - 1;
  const time = times[index] ?? 0;
  return (
    <div ref={container} role="figure" aria-label={label}>
      <Group gap="md" mb={6} style={{ rowGap: 0 }}>
        {series.map((line) => (
          <Group key={line.label} gap={6} wrap="nowrap" fz="xs">
            <span className="dot" style={{ color: color(line.color) }} />
            <Text span inherit c="dimmed">
              {line.label}
            </Text>
            <b>{line.format(line.values[index] ?? null)}</b>
          </Group>
        ))}
        {hovered !== null && (
          <Text size="xs" c="dimmed" ml="auto" lh={1} title={formatTime(time)}>
            {formatClock(time)}
          </Text>
        )}
      </Group>
      <div ref={target} style={{ height, contain: "strict" }} />
    </div>
  );
}

function plotData({ times, series }: ChartContent): uPlot.AlignedData {
  return [times, ...series.map((line) => line.values)];
}
