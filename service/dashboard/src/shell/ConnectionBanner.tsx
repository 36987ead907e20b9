import { Code } from "@connectrpc/connect";
import { Alert, Box } from "@mantine/core";
import { CloudOfflineIcon } from "@primer/octicons-react";
import { notifyManager, useQueryClient, type Query, type QueryCache } from "@tanstack/react-query";
import { useCallback, useSyncExternalStore } from "react";
import { errorMessage, hasCode } from "../api/errors";
import { capitalize, formatClock } from "../format";
import classes from "./Shell.module.css";

/** Pages handle these two answers themselves. */
function isStale(query: Query): boolean {
  const { data, error } = query.state;
  const handled = hasCode(error, Code.NotFound) || hasCode(error, Code.Unauthenticated);
  return query.isActive() && data !== undefined && error !== null && !handled;
}

function describeStaleData(cache: QueryCache): string | undefined {
  const state = cache.getAll().find(isStale)?.state;
  if (!state) return undefined;
  const cause = capitalize(errorMessage(state.error)).replace(/\.?$/, ".");
  return `This page shows data from ${formatClock(state.dataUpdatedAt)}. ${cause} Retrying…`;
}

/** Warns while a page shows old data because its polls fail. */
export function ConnectionBanner() {
  const cache = useQueryClient().getQueryCache();
  const subscribe = useCallback((notify: () => void) => cache.subscribe(notifyManager.batchCalls(notify)), [cache]);
  const message = useSyncExternalStore(subscribe, () => describeStaleData(cache));
  if (!message) return null;
  return (
    <Box bg="var(--mantine-color-body)" className={classes.banner}>
      <Alert color="orange" radius={0} py={8} px="lg" icon={<CloudOfflineIcon />}>
        {message}
      </Alert>
    </Box>
  );
}
