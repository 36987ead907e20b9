import { unifiedMergeView } from "@codemirror/merge";
import { EditorView } from "@codemirror/view";
import { CodeEditor } from "./CodeEditor";

const tint = (name: string, percent: number) =>
  `color-mix(in srgb, var(--mantine-color-${name}-6) ${percent}%, transparent)`;

const theme = EditorView.theme({
  ".cm-deletedChunk": { backgroundColor: tint("red", 10) },
  "&.cm-merge-b .cm-deletedChunk .cm-deletedText": { background: tint("red", 25), textDecoration: "line-through" },
  "&.cm-merge-b .cm-changedLine": { backgroundColor: tint("green", 10) },
  "&.cm-merge-b .cm-changedText": { background: tint("green", 25) },
  ".cm-collapsedLines": { background: "var(--page-background)", color: "var(--mantine-color-dimmed)" },
  ".cm-collapsedLines:before, .cm-collapsedLines:after": { display: "none" },
});

/** Shows the lines that differ between two scripts. `before` is read once, so give each pair its own key. */
export function SqlDiff({ before, after, label }: { before: string; after: string; label: string }) {
  const diff = unifiedMergeView({ original: before, mergeControls: false, collapseUnchanged: { margin: 2 } });
  return <CodeEditor value={after} label={label} readOnly extensions={[diff, theme, EditorView.lineWrapping]} />;
}
