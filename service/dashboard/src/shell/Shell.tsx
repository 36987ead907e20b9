import { Anchor, AppShell, Burger, Group, Progress } from "@mantine/core";
import { useDisclosure } from "@mantine/hooks";
import { CodeIcon, PackageIcon, ServerIcon, WorkflowIcon } from "@primer/octicons-react";
import { Link, NavLink, Outlet, ScrollRestoration, useNavigation } from "react-router";
import { Logo } from "../components/Logo";
import { ConnectionBanner } from "./ConnectionBanner";
import { AccountMenu, ThemeToggle } from "./menus";
import classes from "./Shell.module.css";

const SECTIONS = [
  { to: "/applications", label: "Applications", Icon: PackageIcon },
  { to: "/jobs", label: "Jobs", Icon: WorkflowIcon },
  { to: "/sql", label: "SQL editor", Icon: CodeIcon },
  { to: "/cluster", label: "Cluster", Icon: ServerIcon },
];

export function Shell() {
  const [menuOpen, menu] = useDisclosure();
  const navigating = useNavigation().state !== "idle";
  return (
    <AppShell header={{ height: 52 }}>
      <a href="#content" className={classes.skip}>
        Skip to content
      </a>
      <AppShell.Header>
        <Group h="100%" px={{ base: "sm", sm: "lg" }} gap="sm" wrap="nowrap">
          <Burger
            opened={menuOpen}
            onClick={menu.toggle}
            hiddenFrom="sm"
            size="sm"
            aria-label="Navigation"
            aria-expanded={menuOpen}
          />
          <Anchor component={Link} to="/" underline="never" mr="md">
            <Logo />
          </Anchor>
          <nav aria-label="Main" className={classes.navigation} data-open={menuOpen || undefined}>
            {SECTIONS.map(({ to, label, Icon }) => (
              <NavLink key={to} to={to} className={classes.link} onClick={menu.close}>
                <Icon />
                {label}
              </NavLink>
            ))}
          </nav>
          <Group gap={4} ml="auto" wrap="nowrap">
            <ThemeToggle />
            <AccountMenu />
          </Group>
        </Group>
        {navigating && <Progress value={100} size={2} radius={0} animated aria-label="Loading the page" />}
      </AppShell.Header>
      <AppShell.Main id="content" tabIndex={-1}>
        <ConnectionBanner />
        <Outlet />
      </AppShell.Main>
      <ScrollRestoration />
    </AppShell>
  );
}
