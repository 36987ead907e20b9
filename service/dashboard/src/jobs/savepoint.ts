import { api } from "../api/clients";
import { JobOperation_Status, type JobOperation_Kind } from "../gen/weir/v1/api_pb";

const POLL_MS = 500;
const LIMIT_MS = 60 * 60_000;

interface SavepointRequest {
  jobId: string;
  kind: JobOperation_Kind;
  triggerId: string;
  savepointDirectory: string;
}

/** Returns the savepoint's path. It polls, because a savepoint can take longer than an HTTP request may. */
export async function takeSavepoint(request: SavepointRequest): Promise<string> {
  const { jobId, triggerId } = request;
  const deadline = performance.now() + LIMIT_MS;
  let { operation } = await api.jobs.triggerJobOperation(request);
  while (operation?.status === JobOperation_Status.IN_PROGRESS) {
    if (performance.now() > deadline) throw new Error("The savepoint is still in progress. See the Checkpoints tab.");
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    ({ operation } = await api.jobs.getJobOperation({ jobId, triggerId }));
  }
  if (operation?.status !== JobOperation_Status.SUCCESSFUL)
    throw new Error(operation?.error || "The savepoint failed.");
  return operation.path;
}
