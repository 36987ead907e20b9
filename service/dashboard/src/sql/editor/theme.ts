import { HighlightStyle, syntaxHighlighting } from "@codemirror/language";
import { EditorView } from "@codemirror/view";
import { tags } from "@lezer/highlight";

const color = (name: string) => `var(--mantine-color-${name})`;
const faint = (name: string, percent: number) => `color-mix(in srgb, ${color(name)} ${percent}%, transparent)`;
const BORDER = `1px solid ${color("default-border")}`;

const highlighting = HighlightStyle.define([
  { tag: tags.keyword, color: "var(--sql-keyword)" },
  { tag: tags.typeName, color: "var(--sql-type)" },
  { tag: tags.standard(tags.name), color: "var(--sql-function)" },
  { tag: tags.string, color: "var(--sql-string)" },
  { tag: tags.special(tags.string), color: color("text") },
  { tag: [tags.number, tags.bool, tags.null], color: "var(--sql-literal)" },
  { tag: tags.comment, color: color("dimmed"), fontStyle: "italic" },
]);

const layout = EditorView.theme({
  "&": { height: "100%", fontSize: "13px", color: color("text"), backgroundColor: color("body") },
  "&.cm-focused": { outline: "none" },
  ".cm-scroller": { fontFamily: "var(--mantine-font-family-monospace)", lineHeight: "1.6" },
  ".cm-content": { padding: "8px 0", caretColor: color("text") },
  ".cm-content ::selection": { backgroundColor: faint("blue-5", 35) },
  ".cm-gutters": { backgroundColor: color("body"), color: color("dimmed"), border: "none" },
  ".cm-lineNumbers .cm-gutterElement": { padding: "0 4px 0 12px", minWidth: "36px" },
  ".cm-activeLine": { backgroundColor: "transparent" },
  "&.cm-focused .cm-activeLine": { backgroundColor: faint("text", 4) },
  ".cm-placeholder": { color: color("dimmed") },
  ".cm-panels": { backgroundColor: "var(--page-background)", color: color("text"), zIndex: "10" },
  ".cm-panels-bottom": { borderTop: BORDER },
  ".cm-textfield, .cm-button": { background: color("default"), border: BORDER, borderRadius: "4px", fontSize: "12px" },
  ".cm-panel.cm-search [name=close]": { color: "inherit" },
  ".cm-searchMatch": { backgroundColor: faint("yellow-5", 35) },
  ".cm-tooltip": {
    backgroundColor: color("default"),
    border: BORDER,
    borderRadius: "6px",
    boxShadow: "var(--mantine-shadow-md)",
    overflow: "hidden",
  },
  ".cm-tooltip.cm-tooltip-autocomplete > ul": { fontFamily: "var(--mantine-font-family-monospace)" },
  ".cm-tooltip.cm-tooltip-autocomplete > ul > li": { display: "flex", padding: "3px 10px" },
  ".cm-tooltip-autocomplete ul li[aria-selected]": { background: "var(--mantine-primary-color-filled)" },
  ".cm-completionDetail": { marginLeft: "auto", paddingLeft: "24px", fontStyle: "normal", opacity: "0.75" },
  ".cm-completionMatchedText": { textDecoration: "none", fontWeight: "700" },
  ".cm-diagnostic": { maxWidth: "560px", padding: "6px 10px" },
  ".cm-lintRange-error": { backgroundColor: faint("red-6", 12) },
});

export const theme = [layout, syntaxHighlighting(highlighting)];
