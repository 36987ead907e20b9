import { Code } from "@connectrpc/connect";
import { MutationCache, QueryCache, QueryClient } from "@tanstack/react-query";
import { hasCode } from "./errors";

export const SESSION_KEY = ["session"];

function checkSession(error: unknown) {
  if (hasCode(error, Code.Unauthenticated)) void queryClient.invalidateQueries({ queryKey: SESSION_KEY });
}

export const queryClient: QueryClient = new QueryClient({
  queryCache: new QueryCache({ onError: checkSession }),
  mutationCache: new MutationCache({ onError: checkSession }),
  defaultOptions: {
    // Weir may be on loopback, where the browser's offline flag is irrelevant. The next poll is the retry.
    queries: { networkMode: "always", retry: false },
    mutations: { networkMode: "always" },
  },
});
