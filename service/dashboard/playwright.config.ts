import { defineConfig } from "@playwright/test";

export default defineConfig({
  testDir: "tests",
  // One worker, so that the tests share one `weir serve`.
  workers: 1,
  forbidOnly: true,
  // Upper bounds for a loaded machine. The tests wait for conditions.
  timeout: 240_000,
  expect: { timeout: 90_000 },
  reporter: "list",
  use: {
    actionTimeout: 90_000,
    viewport: { width: 1440, height: 900 },
    // Saves CPU, and spares the tests from waiting for transitions.
    contextOptions: { reducedMotion: "reduce" },
    launchOptions: { executablePath: process.env.WEIR_CHROMIUM ?? "/usr/bin/chromium" },
  },
});
