import { closeCompletion } from "@codemirror/autocomplete";
import type { EditorView } from "@codemirror/view";
import { api } from "../api/clients";
import { notifyError } from "../components/notify";
import { SqlStatementKind, type CheckedStatement } from "../gen/weir/v1/sql_pb";
import type { Question } from "./dialogs";
import type { Draft } from "./draft";
import { selectionInPlace } from "./editor/positions";
import { EXAMPLES } from "./examples";
import { toGroups } from "./properties";
import type { RunRequest } from "./run/Runner";

export const isInsert = ({ kind }: CheckedStatement) => kind === SqlStatementKind.INSERT;

interface Context {
  view: EditorView | undefined;
  /** The application that is being edited, or empty. */
  application: string;
  draft: Draft;
  update: (draft: Draft) => void;
  start: (sql: string, source: RunRequest["source"]) => void;
  ask: (question: Question) => void;
}

/** What the user can do with the editor's text. */
export function editorCommands({ view, application, draft, update, start, ask }: Context) {
  const run = async () => {
    if (!view) return;
    closeCompletion(view);
    const selection = selectionInPlace(view.state);
    const script = selection ?? view.state.doc.toString();
    const onConfirm = () => start(script, selection === undefined ? "script" : "selection");
    const request = { script, properties: toGroups(draft.properties) };
    if (!application || !(await api.sql.checkScript(request)).statements.some(isInsert)) return onConfirm();
    const text = `This starts a separate job that writes to the same tables as ${application}. To change the application, use Deploy update.`;
    ask({ title: "Run the INSERT as a job?", text, confirmLabel: "Run as a job", onConfirm });
  };

  /** Asks first if that would overwrite the user's own text. */
  const replace = (next: Draft, title: string) => {
    const onConfirm = () => {
      view?.dispatch({ changes: { from: 0, to: view.state.doc.length, insert: next.sql } });
      update(next);
    };
    if (!draft.sql.trim() || EXAMPLES.some(({ sql }) => sql === draft.sql)) return onConfirm();
    ask({ title, text: "This replaces the text in the editor.", confirmLabel: "Replace", onConfirm });
  };
  const insert = (text: string) => {
    view?.dispatch(view.state.replaceSelection(text), { scrollIntoView: true });
    view?.focus();
  };

  return {
    run: () => void run().catch((error: unknown) => notifyError("Cannot run the script", error)),
    replace,
    insert,
  };
}
