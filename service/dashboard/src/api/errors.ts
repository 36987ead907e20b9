import { Code, ConnectError } from "@connectrpc/connect";
import { ErrorDetailSchema } from "../gen/weir/v1/error_pb";
import { inDashboardTerms } from "./remedies";

export function hasCode(error: unknown, code: Code): boolean {
  return error instanceof ConnectError && error.code === code;
}

/** `fetch` rejects with a TypeError if the request gets no response. */
function isNetworkError(error: unknown): boolean {
  return error instanceof TypeError || (error instanceof ConnectError && error.cause instanceof TypeError);
}

/** Whether the same request may succeed later, such as after a leader election. */
export function isTransient(error: unknown): boolean {
  return (
    isNetworkError(error) ||
    [Code.Unavailable, Code.DeadlineExceeded, Code.ResourceExhausted].some((code) => hasCode(error, code))
  );
}

export function errorMessage(error: unknown): string {
  if (isNetworkError(error)) return "Cannot reach Weir. Check that it is running and that your network is connected.";
  if (error instanceof ConnectError) return inDashboardTerms(error.rawMessage, error.findDetails(ErrorDetailSchema)[0]);
  return error instanceof Error ? error.message : String(error);
}
