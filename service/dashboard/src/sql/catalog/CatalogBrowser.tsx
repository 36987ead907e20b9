import { ActionIcon, Group, Text, TextInput } from "@mantine/core";
import { DatabaseIcon, SearchIcon, SyncIcon } from "@primer/octicons-react";
import { useState } from "react";
import { Empty, QueryState } from "../../components/states";
import { plural } from "../../format";
import type { CheckedStatement } from "../../gen/weir/v1/sql_pb";
import layout from "../Workspace.module.css";
import classes from "./Catalog.module.css";
import { TableItem, type TableActions } from "./TableItem";
import { useCatalog, type CatalogDatabase } from "./useCatalog";

const MAX_TABLES = 100;

interface CatalogBrowserProps extends TableActions {
  statements: CheckedStatement[];
}

export function CatalogBrowser({ statements, ...actions }: CatalogBrowserProps) {
  const query = useCatalog(statements);
  const [search, setSearch] = useState("");
  return (
    <section aria-label="Catalog" className={layout.column}>
      <Group className={layout.toolbar} gap={6} wrap="nowrap">
        <TextInput
          size="xs"
          flex={1}
          type="search"
          aria-label="Search the catalog"
          placeholder="Search tables and columns"
          leftSection={<SearchIcon size={14} />}
          value={search}
          onChange={(event) => setSearch(event.currentTarget.value)}
        />
        <ActionIcon variant="subtle" color="gray" aria-label="Refresh the catalog" onClick={() => void query.refetch()}>
          <SyncIcon />
        </ActionIcon>
      </Group>
      <div className={`${layout.scroll} ${classes.tree}`}>
        <QueryState query={query}>
          {(databases) => <Databases databases={databases} needle={search.trim().toLowerCase()} actions={actions} />}
        </QueryState>
      </div>
    </section>
  );
}

function Databases({
  databases,
  needle,
  actions,
}: {
  databases: CatalogDatabase[];
  needle: string;
  actions: TableActions;
}) {
  const matches = ({ name }: { name: string }) => name.toLowerCase().includes(needle);
  const found = databases
    .map(({ label, tables }) => ({
      label,
      tables: tables.filter(({ table }) => matches(table) || table.columns.some(matches)),
    }))
    .filter(({ tables }) => !needle || tables.length > 0);
  if (found.length === 0) return <Empty title="Nothing matches" />;
  return found.map(({ label, tables }) => (
    <div key={label}>
      <div className={classes.database}>
        <DatabaseIcon size={14} />
        <span className={classes.name} title={label}>
          {label}
        </span>
      </div>
      <ul className={classes.list} aria-label={label}>
        {tables.slice(0, MAX_TABLES).map((entry) => (
          <TableItem key={entry.fullName} entry={entry} {...actions} />
        ))}
      </ul>
      {(tables.length === 0 || tables.length > MAX_TABLES) && (
        <Text size="xs" c="dimmed" px="xs" pb="xs">
          {tables.length === 0
            ? "No tables. Add one with CREATE TABLE."
            : `Search to find the other ${plural(tables.length - MAX_TABLES, "table")}.`}
        </Text>
      )}
    </div>
  ));
}
