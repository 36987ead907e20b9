import type { DeployApplicationResponse } from "../gen/weir/v1/application_pb";

/** The label of the button that confirms a dry run. */
export function deployLabel({ connections }: DeployApplicationResponse): string {
  return connections.some(({ error }) => error !== "") ? "Deploy anyway" : "Deploy";
}

/** A user who confirms a dry run has seen its failed connections. */
export function skipsConnectionChecks({ connections }: DeployApplicationResponse): boolean {
  return connections.some(({ isFatal }) => isFatal);
}
