import { Container } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";
import { SESSION_KEY } from "../api/queryClient";
import { QueryState } from "../components/states";
import { readSession, SessionContext } from "./session";
import { SignInPage } from "./SignInPage";

const RETRY_MS = 2000;

/** Shows the sign-in page in place of its children, so that the URL survives signing in. */
export function SessionGate({ children }: { children: ReactNode }) {
  const query = useQuery({
    queryKey: SESSION_KEY,
    queryFn: ({ signal }) => readSession(signal),
    refetchInterval: ({ state }) => state.status === "error" && RETRY_MS,
  });
  if (query.data) return <SessionContext value={query.data}>{children}</SessionContext>;
  return (
    <Container component="main" size={420} pt="14vh">
      <QueryState query={query}>{() => <SignInPage />}</QueryState>
    </Container>
  );
}
