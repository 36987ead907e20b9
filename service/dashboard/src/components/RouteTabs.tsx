import { Tabs } from "@mantine/core";
import type { ReactNode } from "react";
import { useNavigate, useParams } from "react-router";
import { Empty } from "./states";

export interface RouteTab {
  /** The route's `:tab` parameter. The first tab has none in its URL. */
  value: string;
  label: string;
  content: ReactNode;
}

/** Tabs that are part of the URL. Only the selected one is mounted. */
export function RouteTabs({ tabs, path }: { tabs: RouteTab[]; path: (tab?: string) => string }) {
  const navigate = useNavigate();
  const first = tabs[0]?.value ?? "";
  const selected = useParams().tab ?? first;
  const select = (tab: string | null) =>
    void navigate(path(tab === null || tab === first ? undefined : tab), { preventScrollReset: true });
  return (
    <Tabs value={selected} onChange={select}>
      <Tabs.List style={{ flexWrap: "nowrap", overflowX: "auto" }}>
        {tabs.map(({ value, label }) => (
          <Tabs.Tab key={value} value={value} style={{ outlineOffset: -2 }}>
            {label}
          </Tabs.Tab>
        ))}
      </Tabs.List>
      <Tabs.Panel key={selected} value={selected} pt="md">
        {tabs.find((tab) => tab.value === selected)?.content ?? <Empty title="This tab does not exist" />}
      </Tabs.Panel>
    </Tabs>
  );
}
