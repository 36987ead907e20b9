import { autocompletion, type CompletionContext, type CompletionResult } from "@codemirror/autocomplete";
import { syntaxTree } from "@codemirror/language";
import { api } from "../../api/clients";
import { SqlCandidate_Kind } from "../../gen/weir/v1/sql_pb";

/** The server returns at most this many, so a longer prefix may find others. */
const MAX_CANDIDATES = 1000;
const TIMEOUT_MS = 5000;

async function complete(context: CompletionContext): Promise<CompletionResult | null> {
  const { state, pos, explicit } = context;
  const node = syntaxTree(state).resolveInner(pos, -1).name;
  if (node.endsWith("Comment")) return null;
  if (!explicit && (node === "Number" || !context.matchBefore(/[\p{L}\p{N}_.]$/u))) return null;

  const abort = new AbortController();
  context.addEventListener("abort", () => abort.abort());
  const request = { before: state.sliceDoc(0, pos), after: state.sliceDoc(pos) };
  // The check of the script reports an unreachable server.
  const response = await api.sql
    .completeStatement(request, { signal: abort.signal, timeoutMs: TIMEOUT_MS })
    .catch(() => null);
  if (!response) return null;

  const { replaced, candidates } = response;
  const options = candidates.map(({ text, kind }, index) => ({
    label: text,
    detail: SqlCandidate_Kind[kind]?.toLowerCase(),
    sortText: String(index).padStart(4, "0"),
  }));
  const validFor = (text: string) =>
    candidates.length < MAX_CANDIDATES && text.startsWith(replaced) && /^\w*$/.test(text.slice(replaced.length));
  return { from: pos - replaced.length, options, validFor };
}

export const completion = autocompletion({ override: [complete], icons: false });
