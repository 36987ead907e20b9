import type { SqlOperation, SqlRow } from "../../gen/weir/v1/sql_pb";
import { ResultBuffer, type Change } from "../results/ResultBuffer";
import type { Output } from "./state";

/** Sorts the pages of one operation into its outputs. */
export class Outputs {
  private readonly buffers: ResultBuffer[] = [];

  add(operation: SqlOperation, rows: SqlRow[]): Output[] {
    return shapesOf(operation).map((shape, index) => {
      const buffer = (this.buffers[index] ??= new ResultBuffer(shape.operation));
      return { ...shape, result: buffer.add(rows.filter(({ sink }) => sink === index).map(toChange)) };
    });
  }
}

function shapesOf(operation: SqlOperation): Omit<Output, "result">[] {
  if (operation.columns.length > 0) return [{ operation }];
  return operation.sinks.map(({ table, columns, upsertKey, updating }) => ({
    sink: table,
    operation: { ...operation, columns, upsertKey, updating },
  }));
}

function toChange({ kind, values }: SqlRow): Change {
  return { kind, cells: values.map(({ text }) => text ?? null) };
}
