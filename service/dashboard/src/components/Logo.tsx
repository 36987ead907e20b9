import { Group, Text } from "@mantine/core";

export function Logo() {
  return (
    <Group gap={8} wrap="nowrap">
      <img src={`${import.meta.env.BASE_URL}favicon.svg`} alt="" width={26} height={26} />
      <Text fw={700} fz="lg" c="bright">
        Weir
      </Text>
    </Group>
  );
}
