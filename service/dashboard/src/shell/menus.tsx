import { ActionIcon, Button, Menu, Text, useComputedColorScheme, useMantineColorScheme } from "@mantine/core";
import { InfoIcon, LawIcon, MoonIcon, PersonIcon, SignOutIcon, SunIcon } from "@primer/octicons-react";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { SESSION_KEY } from "../api/queryClient";
import { signOut, useSession, type Session } from "../auth/session";
import { notifyError } from "../components/notify";

export function ThemeToggle() {
  const { setColorScheme } = useMantineColorScheme();
  const other = useComputedColorScheme() === "dark" ? "light" : "dark";
  const label = `Use the ${other} theme`;
  return (
    <ActionIcon
      variant="subtle"
      color="gray"
      size="lg"
      aria-label={label}
      title={label}
      onClick={() => setColorScheme(other)}
    >
      {other === "dark" ? <MoonIcon /> : <SunIcon />}
    </ActionIcon>
  );
}

function describeAccess({ authentication, role, application, applications }: Session): string {
  if (!authentication) return "Authentication is off.";
  const names = application ?? applications?.map((prefix) => `${prefix}*`).join(", ");
  return `Role: ${role}${names ? `, limited to ${names}` : ""}`;
}

export function AccountMenu() {
  const session = useSession();
  const queryClient = useQueryClient();
  const leave = useMutation({
    mutationFn: signOut,
    onSuccess: () => queryClient.setQueryData(SESSION_KEY, null),
    onError: (error) => notifyError("Cannot sign out", error),
  });
  return (
    <Menu position="bottom-end" width={260} shadow="md">
      <Menu.Target>
        {session.authentication ? (
          <Button variant="subtle" color="gray" px="xs" maw={200} leftSection={<PersonIcon />}>
            {session.name}
          </Button>
        ) : (
          <ActionIcon variant="subtle" color="gray" size="lg" aria-label="About" title="About">
            <InfoIcon />
          </ActionIcon>
        )}
      </Menu.Target>
      <Menu.Dropdown>
        <Menu.Label>Weir {session.version}</Menu.Label>
        <Text size="sm" px="sm" pb={6} className="prewrap">
          {describeAccess(session)}
        </Text>
        <Menu.Divider />
        <Menu.Item component="a" href={`${import.meta.env.BASE_URL}licenses.txt`} leftSection={<LawIcon />}>
          Third-party licenses
        </Menu.Item>
        {session.authentication && (
          <Menu.Item leftSection={<SignOutIcon />} onClick={() => leave.mutate()}>
            Sign out
          </Menu.Item>
        )}
      </Menu.Dropdown>
    </Menu>
  );
}
