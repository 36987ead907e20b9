import { execFileSync } from "node:child_process";
import { join, resolve } from "node:path";

const PROGRAM = resolve(import.meta.dirname, "../../../../tests/programs/application");
export const FLINK = "2.3";

/** Compiles the `Counts` program into the directory. The jar has no main class in its manifest. */
export function buildJar(directory: string): string {
  const run = (command: string, ...args: string[]) => execFileSync(command, args, { cwd: directory, encoding: "utf8" });
  const library = run(process.env.WEIR_BIN ?? "weir", "flink", "list", "--format", "json")
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line))
    .find(({ version }) => version === FLINK);
  run("javac", "-proc:none", "-d", "classes", "-cp", `${library.directory}/lib/*`, join(PROGRAM, "Counts.java"));
  run("jar", "--create", "--file", "counts.jar", "-C", "classes", ".");
  return join(directory, "counts.jar");
}
