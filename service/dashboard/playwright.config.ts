import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";

import { defineConfig } from "@playwright/test";

const BROWSERS = ["chromium", "chromium-browser", "google-chrome", "google-chrome-stable"];

function browser(): string {
  const directories = (process.env.PATH ?? "").split(delimiter);
  const candidates = BROWSERS.flatMap((name) => directories.map((directory) => join(directory, name)));
  const found = process.env.WEIR_CHROMIUM ?? candidates.find((path) => existsSync(path));
  if (found === undefined) {
    throw new Error(`no browser: put one of ${BROWSERS.join(", ")} on the PATH, or set WEIR_CHROMIUM`);
  }
  return found;
}

export default defineConfig({
  testDir: "tests",
  // One worker, so that the tests share one `weir serve`.
  workers: 1,
  forbidOnly: true,
  // Upper bounds for a loaded machine. The tests wait for conditions.
  timeout: 240_000,
  expect: { timeout: 90_000 },
  reporter: process.env.PLAYWRIGHT_JUNIT_OUTPUT_FILE ? [["list"], ["junit"]] : "list",
  use: {
    actionTimeout: 90_000,
    viewport: { width: 1440, height: 900 },
    // Saves CPU, and spares the tests from waiting for transitions.
    contextOptions: { reducedMotion: "reduce" },
    launchOptions: { executablePath: browser() },
  },
});
