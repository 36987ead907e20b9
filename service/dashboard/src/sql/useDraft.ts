import { useEffect, useState } from "react";
import { isSameContent, loadDraft, save, type Draft } from "./draft";

/** The user's edits to `base`, which are stored in the browser for as long as they differ from it. */
export function useDraft(key: string, base: Draft) {
  const [edited, setEdited] = useState(() => loadDraft(key) ?? base);
  const [initial] = useState(edited);
  const [stored, setStored] = useState(true);
  // A deployment makes the draft the base. If that is rolled back, the draft differs again and is kept.
  const modified = !isSameContent(edited, base);
  const version = modified ? Math.min(edited.version, base.version) : base.version;
  if (version !== edited.version) setEdited({ ...edited, version });
  useEffect(() => {
    // Opening a draft must not overwrite what another tab has saved since.
    if (!modified || edited !== initial) save(key, modified ? edited : undefined);
  }, [key, modified, edited, initial]);
  const update = (change: Partial<Draft>) => {
    const next = { ...edited, ...change };
    setEdited(next);
    setStored(save(key, next));
  };
  return { draft: edited, initialSql: initial.sql, modified, stored, update };
}
