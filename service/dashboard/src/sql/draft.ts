import type { Property } from "./properties";

export interface Draft {
  sql: string;
  properties: Property[];
  /** The version of the application that the draft started from, or 0. */
  version: number;
}

/** An application has one draft. Without an application, `id` chooses among the named drafts. */
export function draftKey(user: string, application: string, id = ""): string {
  return `weir.sql.draft:${JSON.stringify(id ? [user, application, id] : [user, application])}`;
}

export function testsKey(draftKey: string): string {
  return `${draftKey}:tests`;
}

export function isSameContent(a: Draft, b: Draft): boolean {
  return a.sql === b.sql && JSON.stringify(a.properties) === JSON.stringify(b.properties);
}

export function loadDraft(key: string): Draft | undefined {
  const { sql, properties, version } = (load(key) ?? {}) as Partial<Draft>;
  return typeof sql === "string" && Array.isArray(properties)
    ? { sql, properties, version: Number(version) }
    : undefined;
}

/** A tab keeps its own value across reloads. A new tab starts from the one that was saved last. */
export function load(key: string): unknown {
  try {
    return JSON.parse(sessionStorage.getItem(key) ?? localStorage.getItem(key) ?? "null");
  } catch {
    return null;
  }
}

/** Stores the value, or removes it. Returns false if the browser's storage is full or disabled. */
export function save(key: string, value: Draft | string | undefined): boolean {
  try {
    for (const storage of [sessionStorage, localStorage]) {
      if (value === undefined) storage.removeItem(key);
      else storage.setItem(key, JSON.stringify(value));
    }
    return true;
  } catch {
    return false;
  }
}

/** Drops this tab's copy, so that the next load sees what other tabs have saved. */
export function release(key: string) {
  try {
    if (localStorage.getItem(key) !== null) sessionStorage.removeItem(key);
  } catch {
    // Without storage there is no copy.
  }
}
