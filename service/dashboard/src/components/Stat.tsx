import { Paper, Text } from "@mantine/core";
import type { ReactNode } from "react";

/** A row of `Stat`s that wraps. */
export function Stats({ children }: { children: ReactNode }) {
  return <div className="stats">{children}</div>;
}

export function Stat({ label, value, detail }: { label: string; value: ReactNode; detail?: ReactNode }) {
  return (
    <Paper withBorder px="md" py="sm" role="group" aria-label={label}>
      <Text size="xs" c="dimmed" fw={500}>
        {label}
      </Text>
      <Text component="div" fz={22} fw={600} lh={1.4}>
        {value}
      </Text>
      {detail && (
        <Text component="div" size="xs" c="dimmed">
          {detail}
        </Text>
      )}
    </Paper>
  );
}
