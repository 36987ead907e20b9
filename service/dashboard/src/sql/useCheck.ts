import { useDebouncedValue } from "@mantine/hooks";
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { api } from "../api/clients";
import type { CheckedStatement } from "../gen/weir/v1/sql_pb";
import { toGroups, withLocalDefinitions, type Property } from "./properties";

const DELAY_MS = 400;
const RETRY_MS = 5000;
const TIMEOUT_MS = 30_000;

export interface Check {
  /** The text that was checked, which lags behind the editor. */
  script: string;
  explained: boolean;
  statements: CheckedStatement[];
}

interface CheckOptions {
  properties: Property[];
  explain: boolean;
}

/** Plans the script when the user pauses. It uses no session, because a whole script also runs in a new one. */
export function useCheck(text: string, { properties, explain }: CheckOptions) {
  const [script] = useDebouncedValue(text, DELAY_MS);
  const [values] = useDebouncedValue(properties, DELAY_MS);
  return useQuery({
    queryKey: ["sql", "check", script, values, explain],
    queryFn: async ({ signal }): Promise<Check> => {
      const request = { script, explain, properties: withLocalDefinitions(toGroups(values)) };
      const { statements } = await api.sql.checkScript(request, { signal, timeoutMs: TIMEOUT_MS });
      return { script, explained: explain, statements };
    },
    placeholderData: keepPreviousData,
    gcTime: 0,
    refetchInterval: (query) => query.state.status === "error" && RETRY_MS,
  });
}
