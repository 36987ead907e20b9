import { SqlType_Kind, type SqlColumn } from "../../gen/weir/v1/sql_pb";
import { isNumeric, type Cell } from "./cells";
import { CHANGE_SYMBOLS, type Row } from "./ResultBuffer";

export interface Sheet {
  columns: SqlColumn[];
  rows: Row[];
  changelog: boolean;
}

/** NULL is an empty field, and an empty string is a pair of quotes. */
function csvField(cell: Cell): string {
  if (cell === null) return "";
  return cell === "" || /[",\r\n]/.test(cell) ? `"${cell.replaceAll('"', '""')}"` : cell;
}

function toCsv({ columns, rows, changelog }: Sheet): string {
  const line = (op: string, cells: Cell[]) => `${(changelog ? [op, ...cells] : cells).map(csvField).join(",")}\n`;
  const names = columns.map(({ name }) => name);
  return line("op", names) + rows.map(({ kind, cells }) => line(CHANGE_SYMBOLS[kind], cells)).join("");
}

const JSON_NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?$/;

function jsonValue(column: SqlColumn, cell: Cell): string {
  if (cell !== null && isNumeric(column) && JSON_NUMBER.test(cell)) return cell;
  if (cell !== null && column.type?.kind === SqlType_Kind.BOOLEAN) return cell.toLowerCase();
  return JSON.stringify(cell);
}

function toJsonLines({ columns, rows, changelog }: Sheet): string {
  const lines = rows.map(({ kind, cells }) => {
    const fields = columns.map(
      (column, at) => `${JSON.stringify(column.name)}:${jsonValue(column, cells[at] ?? null)}`,
    );
    const object = `{${fields.join(",")}}`;
    return changelog ? `{"op":"${CHANGE_SYMBOLS[kind]}","row":${object}}\n` : `${object}\n`;
  });
  return lines.join("");
}

export const FORMATS = [
  { label: "CSV", file: "result.csv", type: "text/csv", write: toCsv },
  { label: "JSON Lines", file: "result.jsonl", type: "application/jsonl", write: toJsonLines },
];

export function download(sheet: Sheet, { file, type, write }: (typeof FORMATS)[number]) {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob([write(sheet)], { type }));
  link.download = file;
  link.click();
  // The browser reads the blob after this function has returned.
  setTimeout(() => URL.revokeObjectURL(link.href), 10_000);
}
