import type { Diagnostic } from "@codemirror/lint";
import type { EditorState, Text } from "@codemirror/state";
import type { EditorView } from "@codemirror/view";
import type { Position, Problem } from "../problems";

/** The server counts code points, and CodeMirror counts UTF-16 code units. */
function offsetOf(doc: Text, { line, column }: Position): number {
  const { from, text } = doc.line(Math.min(Math.max(line, 1), doc.lines));
  const before = Array.from(text).slice(0, Math.max(column - 1, 0));
  return from + before.join("").length;
}

const TOKEN = /^(?:'(?:[^']|'')*'|`[^`]*`|[\p{L}\p{N}_$]+|\S)/u;

/** Underlines the token at the problem's position, or marks the position if there is none. */
export function toDiagnostic(doc: Text, { position, severity, message, hint }: Problem): Diagnostic {
  const from = offsetOf(doc, position);
  const token = TOKEN.exec(doc.sliceString(from, doc.lineAt(from).to))?.[0] ?? "";
  return { from, to: from + token.length, severity, message: hint ? `${message}\n${hint}` : message };
}

export function moveCursor(view: EditorView, position: Position) {
  view.dispatch({ selection: { anchor: offsetOf(view.state.doc, position) }, scrollIntoView: true });
  view.focus();
}

/** The selected text, padded so that its lines and columns are those of the whole script. */
export function selectionInPlace(state: EditorState): string | undefined {
  const { from, to, empty } = state.selection.main;
  if (empty) return undefined;
  const line = state.doc.lineAt(from);
  const indent = Array.from(state.sliceDoc(line.from, from)).length;
  return "\n".repeat(line.number - 1) + " ".repeat(indent) + state.sliceDoc(from, to);
}
