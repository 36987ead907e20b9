export function applicationPath(name: string, tab?: string): string {
  return `/applications/${encodeURIComponent(name)}${tab ? `/${tab}` : ""}`;
}

export function jobPath(jobId: string, tab?: string): string {
  return `/jobs/${encodeURIComponent(jobId)}${tab ? `/${tab}` : ""}`;
}

export function editSqlPath(application: string): string {
  return `/sql?${new URLSearchParams({ application })}`;
}

/** The form for a new application, or for a new version of an existing one. */
export function deployPath(application?: string): string {
  return application ? `/deploy?${new URLSearchParams({ application })}` : "/deploy";
}
