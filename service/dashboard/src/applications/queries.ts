import { api } from "../api/clients";
import { usePoll } from "../api/usePoll";

export function useApplication(name: string, intervalMs?: number | false) {
  return usePoll(["application", name], (options) => api.applications.getApplication({ name }, options), {
    intervalMs,
  });
}

export function useHistory(name: string) {
  return usePoll(["history", name], (options) => api.applications.getHistory({ name }, options));
}

export function useSnapshots(name: string, enabled = true) {
  return usePoll(["snapshots", name], (options) => api.applications.listSnapshots({ name }, options), { enabled });
}
