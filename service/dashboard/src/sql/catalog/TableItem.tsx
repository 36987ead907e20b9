import { ActionIcon, Menu, Text, UnstyledButton } from "@mantine/core";
import {
  ChevronDownIcon,
  ChevronRightIcon,
  ClockIcon,
  EyeIcon,
  KebabHorizontalIcon,
  KeyIcon,
  TableIcon,
} from "@primer/octicons-react";
import { useState } from "react";
import { capitalize } from "../../format";
import type { SqlTableColumn } from "../../gen/weir/v1/sql_pb";
import classes from "./Catalog.module.css";
import { quote, type CatalogTable } from "./useCatalog";

export interface TableActions {
  onInsert: (text: string) => void;
  onRun: (sql: string) => void;
}

export function TableItem({ entry, onInsert, onRun }: { entry: CatalogTable } & TableActions) {
  const { table, fullName, shortName, onlyInScript } = entry;
  const [open, setOpen] = useState(false);
  const Chevron = open ? ChevronDownIcon : ChevronRightIcon;
  const Icon = table.view ? EyeIcon : TableIcon;
  const kind = table.view ? "view" : "table";
  const details = [
    capitalize(`${table.temporary ? "temporary " : ""}${kind}`),
    table.connector,
    table.comment,
    table.error,
  ];
  return (
    <li>
      <div className={classes.table}>
        <UnstyledButton className={classes.row} aria-expanded={open} onClick={() => setOpen(!open)}>
          <Chevron size={14} />
          <Icon size={14} />
          <span className={classes.name} title={table.name}>
            {table.name}
          </span>
          {onlyInScript && <span className={classes.note}>in script</span>}
        </UnstyledButton>
        <Menu position="bottom-end" returnFocus={false}>
          <Menu.Target>
            <ActionIcon size="sm" variant="subtle" color="gray" aria-label={`Actions for ${table.name}`}>
              <KebabHorizontalIcon size={14} />
            </ActionIcon>
          </Menu.Target>
          <Menu.Dropdown>
            <Menu.Item onClick={() => onRun(`SELECT * FROM ${fullName} LIMIT 100`)}>Preview rows</Menu.Item>
            <Menu.Item onClick={() => onRun(`SHOW CREATE ${kind.toUpperCase()} ${fullName}`)}>
              Show definition
            </Menu.Item>
            <Menu.Item onClick={() => onInsert(shortName)}>Insert name</Menu.Item>
          </Menu.Dropdown>
        </Menu>
      </div>
      {open && (
        <div className={classes.columns}>
          <Text size="xs" c="dimmed" px={6} pb={2} className="prewrap">
            {details.filter(Boolean).join(" · ")}
          </Text>
          <ul className={classes.list} aria-label={`Columns of ${table.name}`}>
            {table.columns.map((column) => (
              <Column key={column.name} column={column} onInsert={() => onInsert(quote(column.name))} />
            ))}
          </ul>
        </div>
      )}
    </li>
  );
}

function Column({ column, onInsert }: { column: SqlTableColumn; onInsert: () => void }) {
  const { name, type, nullable, primaryKey, extras, watermark, comment } = column;
  const facts = [
    `${name} ${type}${nullable ? "" : " NOT NULL"}`,
    extras,
    watermark && `Watermark: ${watermark}`,
    comment,
  ];
  return (
    <li>
      <UnstyledButton className={classes.row} title={facts.filter(Boolean).join("\n")} onClick={onInsert}>
        <span className={classes.name}>{name}</span>
        {primaryKey && <KeyIcon size={12} aria-label="Primary key" />}
        {watermark && <ClockIcon size={12} aria-label="Event time" />}
        <span className={classes.note}>{type.replace(" *ROWTIME*", "")}</span>
      </UnstyledButton>
    </li>
  );
}
