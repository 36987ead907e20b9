import { SqlStatementKind, type CheckedStatement } from "../../gen/weir/v1/sql_pb";
import { Session } from "../run/Session";

const DEFINITION = /^(CREATE(\s+OR\s+REPLACE)?|ALTER|DROP)\s+(TABLE|VIEW|DATABASE|CATALOG)\b/i;
const USE = /^USE\b/i;
const IDENTIFIER = /(?:`(?:[^`]|``)+`|[\p{L}\p{N}_$]+)/u.source;
const CREATION = new RegExp(
  String.raw`^CREATE\s+(TABLE|VIEW)\s+(?:IF\s+NOT\s+EXISTS\s+)?(${IDENTIFIER}(?:\s*\.\s*${IDENTIFIER})*)`,
  "iu",
);
const PROPERTY = /\$\{(?!secret:)/;

export const textOf = ({ statement }: CheckedStatement) => statement?.text ?? "";

/** Whether the statement changes the shared catalog when it is published. A temporary definition does not. */
export function isPublishable(checked: CheckedStatement): boolean {
  return checked.kind === SqlStatementKind.COMMAND && DEFINITION.test(textOf(checked));
}

export function usesProperty(checked: CheckedStatement): boolean {
  return PROPERTY.test(textOf(checked));
}

/** The statements that publish the chosen ones, with the USE statements that their names depend on. */
export function publication(script: CheckedStatement[], chosen: CheckedStatement[], replace: boolean): string[] {
  const last = script.findLastIndex((checked) => chosen.includes(checked));
  return script.slice(0, last + 1).flatMap((checked) => {
    const text = textOf(checked);
    if (!chosen.includes(checked)) return USE.test(text) ? [text] : [];
    const [, kind, name] = CREATION.exec(text) ?? [];
    return replace && name ? [`DROP ${kind} IF EXISTS ${name}`, text] : [text];
  });
}

/** Runs the statements in a session of their own, which may change the shared catalog. Returns their warnings. */
export async function publish(statements: string[]): Promise<string[]> {
  // Closing the dialog must not end it between a DROP and its CREATE.
  const { signal } = new AbortController();
  const session = await Session.open(signal);
  const warnings = new Set<string>();
  try {
    for (const [index, text] of statements.entries()) {
      for await (const { operation } of session.execute({ text, properties: {} }, signal)) {
        if (operation?.error) {
          const earlier = index > 0 ? "\nThe statements before it have taken effect." : "";
          throw new Error(`${text.split("\n")[0]}\n${operation.error.message}${earlier}`);
        }
        for (const warning of operation?.warnings ?? []) warnings.add(warning);
      }
    }
  } finally {
    await session.close();
  }
  return [...warnings];
}
