import { api } from "../api/clients";
import { usePoll } from "../api/usePoll";
import type { ApplicationVersion } from "../gen/weir/v1/application_pb";

export function useApplication(name: string, intervalMs?: number | false) {
  return usePoll(["application", name], (options) => api.applications.getApplication({ name }, options), {
    intervalMs,
  });
}

export function useHistory(name: string) {
  return usePoll(["history", name], (options) => api.applications.getHistory({ name }, options));
}

export function useCode(name: string, version: ApplicationVersion) {
  return usePoll(
    ["version code", name, String(version.number), version.codeSha256],
    (options) => api.applications.getCode({ name, version: version.number }, options),
    { intervalMs: false },
  );
}

export function useSnapshots(name: string, enabled = true) {
  return usePoll(["snapshots", name], (options) => api.applications.listSnapshots({ name }, options), { enabled });
}
