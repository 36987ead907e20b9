import { Badge } from "@mantine/core";
import type { ReactNode } from "react";

export type Tone = "good" | "progress" | "warning" | "bad" | "neutral";

export const TONE_COLORS: Record<Tone, string> = {
  good: "teal",
  progress: "blue",
  warning: "orange",
  bad: "red",
  neutral: "gray",
};

export function StatusBadge({ tone, children }: { tone: Tone; children: ReactNode }) {
  return (
    <Badge
      color={TONE_COLORS[tone]}
      leftSection={<span className="dot" data-pulse={tone === "progress" || undefined} />}
    >
      {children}
    </Badge>
  );
}
