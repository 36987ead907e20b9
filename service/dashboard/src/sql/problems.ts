import { capitalize } from "../format";
import type { CheckedStatement } from "../gen/weir/v1/sql_pb";

/** Both count from 1. */
export interface Position {
  line: number;
  column: number;
}

export interface Problem {
  severity: "error" | "warning";
  message: string;
  hint: string;
  position: Position;
}

export function problemsOf(statements: CheckedStatement[]): Problem[] {
  return statements.flatMap(({ statement, error, warnings }): Problem[] => {
    const start = statement?.start ?? { line: 1, column: 1 };
    const found = warnings.map((text): Problem => ({
      severity: "warning",
      message: capitalize(text),
      hint: "",
      position: start,
    }));
    if (!error) return found;
    const { message, hint, position = start } = error;
    return [{ severity: "error", message: capitalize(message), hint: capitalize(hint), position }, ...found];
  });
}
