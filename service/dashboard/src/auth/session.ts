import { Code } from "@connectrpc/connect";
import { createContext, use } from "react";
import { hasCode } from "../api/errors";
import { request } from "../api/http";

export interface Session {
  /** False if the gateway is on loopback and needs no sign-in. */
  authentication: boolean;
  name: string;
  role: "viewer" | "operator" | "admin";
  /** Prefixes of the application names that the user may access, or null for all. */
  applications: string[] | null;
  /** The only application of a session that began with a presigned URL. */
  application: string | null;
  version: string;
}

const PATH = "/auth/session";

/** Returns null if the user must sign in. */
export async function readSession(signal: AbortSignal): Promise<Session | null> {
  try {
    return (await (await request(PATH, { signal })).json()) as Session;
  } catch (error) {
    if (hasCode(error, Code.Unauthenticated)) return null;
    throw error;
  }
}

export async function signIn(token: string): Promise<Session> {
  const headers = { "content-type": "application/json" };
  const response = await request(PATH, { method: "POST", headers, body: JSON.stringify({ token }) });
  return (await response.json()) as Session;
}

export async function signOut(): Promise<void> {
  await request(PATH, { method: "DELETE" });
}

export const SessionContext = createContext<Session | null>(null);

export function useSession(): Session {
  const session = use(SessionContext);
  if (!session) throw new Error("useSession needs a SessionGate");
  return session;
}

/** "application": changes to applications. "cluster": plain jobs, queries and the catalog. */
export type Scope = "application" | "cluster";

/** Why the user may not make changes in the scope, or undefined if they may. The server checks again. */
export function useDenial(scope: Scope): string | undefined {
  const { role, applications } = useSession();
  if (role === "viewer") return "This needs the operator role. You are signed in as a viewer.";
  if (scope === "cluster" && applications) return "This needs a role that is not limited to certain applications.";
  return undefined;
}
