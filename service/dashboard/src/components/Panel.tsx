import { Box, Group, Paper, Text, Title } from "@mantine/core";
import type { ReactNode } from "react";

interface PanelProps {
  title?: string;
  description?: ReactNode;
  actions?: ReactNode;
  /** No padding around the content, and horizontal scrolling: for a table. */
  flush?: boolean;
  children: ReactNode;
}

/** A bordered section. With a title, it is a landmark of that name. */
export function Panel({ title, description, actions, flush, children }: PanelProps) {
  return (
    <Paper component="section" aria-label={title} withBorder miw={0} style={{ overflow: "hidden" }}>
      {(title ?? actions) && (
        <Group justify="space-between" px="md" pt="sm" pb={flush ? "xs" : 0}>
          <div>
            {title && <Title order={2}>{title}</Title>}
            {description && (
              <Text component="div" c="dimmed" size="xs">
                {description}
              </Text>
            )}
          </div>
          {actions && <Group gap="xs">{actions}</Group>}
        </Group>
      )}
      <Box p={flush ? 0 : "md"} pos="relative" style={flush ? { overflowX: "auto" } : undefined}>
        {children}
      </Box>
    </Paper>
  );
}
