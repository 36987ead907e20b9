import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";

const SCRIPT = fileURLToPath(new URL("../../../../tests/services/shared.sh", import.meta.url));

/** The address of the broker that all tests share. The first call starts it. */
export function sharedBroker(): string {
  return `127.0.0.1:${execFileSync(SCRIPT, ["port", "kafka"], { encoding: "utf8" }).trim()}`;
}
