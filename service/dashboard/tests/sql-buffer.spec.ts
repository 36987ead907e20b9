import { expect, test } from "@playwright/test";
import { create } from "@bufbuild/protobuf";
import { SqlColumnSchema, SqlRow_Kind as Kind, SqlType_Kind } from "../src/gen/weir/v1/sql_pb";
import { sortRows } from "../src/sql/results/cells";
import { MAX_ROWS, ResultBuffer, type Change, type Result } from "../src/sql/results/ResultBuffer";

const KINDS: Record<string, Kind> = {
  "+I": Kind.INSERT,
  "-U": Kind.UPDATE_BEFORE,
  "+U": Kind.UPDATE_AFTER,
  "-D": Kind.DELETE,
};

/** "+I a 1" inserts the row ("a", "1"). */
function changes(...lines: string[]): Change[] {
  return lines.map((line) => line.split(" ")).map(([kind, ...cells]) => ({ kind: KINDS[kind], cells }));
}

const table = (result: Result) => result.table.rows.map(({ cells }) => cells.join(" "));

for (const upsertKey of [[], [0]]) {
  test(`an updated row keeps its place, with the key [${upsertKey}]`, () => {
    const buffer = new ResultBuffer({ updating: true, upsertKey });
    expect(table(buffer.add(changes("+I a 1", "+I b 1", "+I c 1", "-U a 1")))).toEqual(["b 1", "c 1"]);
    expect(table(buffer.add(changes("+U a 2")))).toEqual(["a 2", "b 1", "c 1"]);
    // A filter can drop either half of an update.
    expect(table(buffer.add(changes("-U b 1", "-D c 1", "+U d 2")))).toEqual(["a 2", "d 2"]);
  });
}

test("a retraction removes one of several equal rows, and an upsert replaces its row", () => {
  const bag = new ResultBuffer({ updating: true, upsertKey: [] });
  expect(table(bag.add(changes("+I a", "+I a", "+I b", "-U b", "+U a", "-D a")))).toEqual(["a", "a"]);
  const keyed = new ResultBuffer({ updating: true, upsertKey: [0] });
  expect(table(keyed.add(changes("+I a 1", "+I b 1", "+U a 2", "-U b 1", "+U a 3")))).toEqual(["a 3"]);
});

test("the rows and the characters of a result are bounded", () => {
  const many = new ResultBuffer({ updating: true, upsertKey: [0] });
  many.add(Array.from({ length: MAX_ROWS + 1 }, (_, n) => ({ kind: Kind.INSERT, cells: [String(n)] })));
  const result = many.add(changes("-D 0"));
  expect([table(result).length, table(result)[0], result.table.truncated]).toEqual([MAX_ROWS, "1", true]);

  const large = new ResultBuffer({ updating: false, upsertKey: [] });
  const rows = Array.from({ length: 20 }, () => ({ kind: Kind.INSERT, cells: ["x".repeat(1_000_000)] }));
  expect(large.add(rows).table.rows.map(({ id }) => id)).toEqual([14, 15, 16, 17, 18, 19, 20]);
});

test("numbers sort by their exact values", () => {
  const columns = [create(SqlColumnSchema, { type: { kind: SqlType_Kind.BIGINT } })];
  const rows = ["9007199254740993", null, "10", "9007199254740992", "-3", "9"].map((cell) => ({ cells: [cell] }));
  const sorted = sortRows(rows, columns, [{ column: 0, descending: false, nullsFirst: false }]);
  expect(sorted.map(({ cells }) => cells[0])).toEqual(["-3", "9", "10", "9007199254740992", "9007199254740993", null]);
});
