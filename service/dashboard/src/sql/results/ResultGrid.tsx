import { ArrowDownIcon, ArrowUpIcon } from "@primer/octicons-react";
import { useVirtualizer } from "@tanstack/react-virtual";
import { useLayoutEffect, useRef, useState } from "react";
import type { SqlColumn } from "../../gen/weir/v1/sql_pb";
import { isNumeric, type SortKey } from "./cells";
import type { Sheet } from "./download";
import { CHANGE_SYMBOLS, isRetraction, type Row } from "./ResultBuffer";
import classes from "./ResultGrid.module.css";
import { CellValue, RowDialog } from "./RowDialog";

const ROW_HEIGHT = 28;
const MAX_WIDTH = 64;

interface ResultGridProps extends Sheet {
  widths: number[];
  /** Scroll to new rows, unless the user has scrolled up. */
  follow: boolean;
  /** The number shown for a row is its ID instead of its position. */
  numberById: boolean;
  sort: SortKey | undefined;
  onSort?: (column: number) => void;
}

/** Renders only the rows that are in view. */
export function ResultGrid({ columns, rows, changelog, widths, follow, numberById, sort, onSort }: ResultGridProps) {
  const [opened, setOpened] = useState<Row>();
  const scroller = useRef<HTMLDivElement>(null);
  const atEnd = useRef(true);
  // eslint-disable-next-line react-hooks/incompatible-library -- The virtualizer does not leave this component.
  const virtualizer = useVirtualizer({
    count: rows.length,
    getScrollElement: () => scroller.current,
    estimateSize: () => ROW_HEIGHT,
    overscan: 10,
  });
  useLayoutEffect(() => {
    if (follow && atEnd.current) scroller.current?.scrollTo({ top: scroller.current.scrollHeight });
  }, [follow, rows]);

  const items = virtualizer.getVirtualItems();
  const characters = columns.map(({ name, type }, index) =>
    Math.min(Math.max(name.length + 2, type?.text.length ?? 0, widths[index] ?? 0, 6), MAX_WIDTH),
  );
  const layout = [Math.max(String(rows.at(-1)?.id ?? 0).length, 3), ...(changelog ? [2] : []), ...characters];
  return (
    <div
      ref={scroller}
      className={classes.scroller}
      tabIndex={0}
      onScroll={({ currentTarget: { scrollHeight, scrollTop, clientHeight } }) => {
        atEnd.current = scrollHeight - scrollTop - clientHeight < ROW_HEIGHT;
      }}
    >
      <table className={classes.grid} aria-label="Result" aria-rowcount={rows.length + 1}>
        <colgroup>
          {layout.map((width, index) => (
            <col key={index} style={{ width: `calc(${width}ch + 28px)` }} />
          ))}
          <col />
        </colgroup>
        <thead>
          <tr aria-rowindex={1}>
            <th scope="col" aria-label="Row" />
            {changelog && <th scope="col">op</th>}
            {columns.map((column, index) => (
              <Heading
                key={index}
                column={column}
                descending={sort?.column === index ? sort.descending : undefined}
                onSort={onSort && (() => onSort(index))}
              />
            ))}
            <th aria-hidden />
          </tr>
        </thead>
        <tbody>
          <tr aria-hidden style={{ height: items[0]?.start ?? 0 }} />
          {items.map(({ index }) => {
            const row = rows[index];
            const props = { columns, changelog, index, number: numberById ? row?.id : index + 1 };
            return row && <GridRow key={row.id} row={row} {...props} onOpen={() => setOpened(row)} />;
          })}
          <tr aria-hidden style={{ height: virtualizer.getTotalSize() - (items.at(-1)?.end ?? 0) }} />
        </tbody>
      </table>
      {opened && <RowDialog columns={columns} cells={opened.cells} onClose={() => setOpened(undefined)} />}
    </div>
  );
}

function Heading({ column, descending, onSort }: { column: SqlColumn; descending?: boolean; onSort?: () => void }) {
  const Arrow = descending ? ArrowDownIcon : ArrowUpIcon;
  const order = descending ? "descending" : "ascending";
  return (
    <th
      scope="col"
      data-numeric={isNumeric(column) || undefined}
      aria-sort={descending === undefined ? undefined : order}
    >
      <button type="button" disabled={!onSort} onClick={onSort} title={`${column.name} ${column.type?.text}`}>
        <span>
          {column.name}
          {descending !== undefined && <Arrow size={14} />}
        </span>
        <span className={classes.type}>{column.type?.text}</span>
      </button>
    </th>
  );
}

interface GridRowProps {
  row: Row;
  columns: SqlColumn[];
  changelog: boolean;
  index: number;
  number: number | undefined;
  onOpen: () => void;
}

function GridRow({ row, columns, changelog, index, number, onOpen }: GridRowProps) {
  return (
    <tr
      aria-rowindex={index + 2}
      style={{ height: ROW_HEIGHT }}
      data-retraction={(changelog && isRetraction(row)) || undefined}
      onDoubleClick={onOpen}
    >
      <th scope="row">
        <button type="button" aria-label={`Show row ${number}`} onClick={onOpen}>
          {number}
        </button>
      </th>
      {changelog && <td className={classes.op}>{CHANGE_SYMBOLS[row.kind]}</td>}
      {row.cells.map((cell, column) => (
        <td key={column} data-numeric={isNumeric(columns[column]) || undefined}>
          <CellValue cell={cell?.slice(0, 4 * MAX_WIDTH).replace(/\r?\n/g, "↵") ?? null} />
        </td>
      ))}
      <td aria-hidden />
    </tr>
  );
}
