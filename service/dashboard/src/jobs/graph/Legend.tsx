import { Group, Text } from "@mantine/core";
import { shareColor, SHARES } from "../Meter";

export function Legend() {
  return (
    <Group role="list" aria-label="Legend" gap="lg" style={{ rowGap: 4 }}>
      {SHARES.map(({ key, label, color, meaning }) => (
        <Group key={key} role="listitem" gap={8} wrap="nowrap">
          <span className="dot" style={{ color: shareColor(color), width: 10, height: 10 }} />
          <div>
            <Text size="xs" fw={500}>
              {label}
            </Text>
            <Text size="xs" c="dimmed">
              {meaning}
            </Text>
          </div>
        </Group>
      ))}
    </Group>
  );
}
