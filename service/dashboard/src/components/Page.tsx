import { Anchor, Group, Stack, Text, Title } from "@mantine/core";
import { useDocumentTitle } from "@mantine/hooks";
import type { ReactNode } from "react";
import { Link } from "react-router";

interface PageProps {
  title: string;
  parent?: { label: string; to: string };
  /** Shown beside the title. */
  badges?: ReactNode;
  description?: ReactNode;
  actions?: ReactNode;
  /** The maximum width. */
  width?: number;
  children: ReactNode;
}

export function Page({ title, parent, badges, description, actions, width = 1560, children }: PageProps) {
  useDocumentTitle(`${title} · Weir`);
  return (
    <Stack gap="md" p={{ base: "sm", sm: "lg" }} maw={width} mx="auto">
      <Group justify="space-between" align="flex-end">
        <Stack gap={2} miw={0}>
          {parent && (
            <Anchor component={Link} to={parent.to} size="sm" w="fit-content">
              {parent.label}
            </Anchor>
          )}
          <Group gap="sm">
            <Title order={1}>{title}</Title>
            {badges}
          </Group>
          {description && (
            <Text component="div" c="dimmed" size="sm">
              {description}
            </Text>
          )}
        </Stack>
        {actions && <Group gap="xs">{actions}</Group>}
      </Group>
      {children}
    </Stack>
  );
}
