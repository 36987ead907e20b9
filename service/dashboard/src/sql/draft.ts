import type { Property } from "./properties";

export interface Draft {
  sql: string;
  properties: Property[];
  /** The version of the application that the draft started from, or 0. */
  version: number;
}

export function draftKey(user: string, application: string): string {
  return `weir.sql.draft:${JSON.stringify([user, application])}`;
}

export function isSameContent(a: Draft, b: Draft): boolean {
  return a.sql === b.sql && JSON.stringify(a.properties) === JSON.stringify(b.properties);
}

/** A tab keeps its own draft across reloads. A new tab starts from the one that was edited last. */
export function loadDraft(key: string): Draft | undefined {
  try {
    const stored = JSON.parse(sessionStorage.getItem(key) ?? localStorage.getItem(key) ?? "{}") as Partial<Draft>;
    const { sql, properties, version } = stored;
    return typeof sql === "string" && Array.isArray(properties)
      ? { sql, properties, version: Number(version) }
      : undefined;
  } catch {
    return undefined;
  }
}

/** Stores the draft, or removes it. Returns false if the browser's storage is full or disabled. */
export function saveDraft(key: string, draft: Draft | undefined): boolean {
  try {
    for (const storage of [sessionStorage, localStorage]) {
      if (draft) storage.setItem(key, JSON.stringify(draft));
      else storage.removeItem(key);
    }
    return true;
  } catch {
    return false;
  }
}
