import { acceptCompletion, closeBrackets, closeBracketsKeymap } from "@codemirror/autocomplete";
import { defaultKeymap, history, historyKeymap } from "@codemirror/commands";
import { bracketMatching } from "@codemirror/language";
import { lintGutter, nextDiagnostic } from "@codemirror/lint";
import { searchKeymap } from "@codemirror/search";
import { highlightActiveLine, highlightSpecialChars, keymap, lineNumbers } from "@codemirror/view";
import { flinkSql } from "./dialect";
import { theme } from "./theme";

export const viewing = [flinkSql.language, theme, lineNumbers(), highlightSpecialChars()];

/** Tab does not indent, so that it can move the focus. Mod-Enter is left to the page, which runs the SQL. */
export const editing = [
  history(),
  closeBrackets(),
  bracketMatching(),
  highlightActiveLine(),
  lintGutter(),
  keymap.of([
    { key: "Tab", run: acceptCompletion },
    { key: "F8", run: nextDiagnostic },
    ...closeBracketsKeymap,
    ...defaultKeymap.filter((binding) => binding.key !== "Mod-Enter"),
    ...historyKeymap,
    ...searchKeymap,
  ]),
];
