import { appendFile } from "node:fs/promises";
import { test as base, expect, type BrowserContext, type TestInfo } from "@playwright/test";
import { Weir, type WeirOptions } from "./weir";

export { expect };

const SHARED_CONF = {
  "applications.rollback_window_ms": "500 ms",
  "autoscaler.window_ms": "3 s",
  "autoscaler.stabilization_ms": "1 s",
  "autoscaler.scale_down_delay_ms": "1 s",
};

interface TestFixtures {
  /** The shared service. Its applications are deleted and its jobs cancelled after each test. */
  weir: Weir;
  /** Starts a service for this test alone. */
  startWeir: (options?: WeirOptions) => Promise<Weir>;
  /** URLs whose requests may fail. Chromium logs each failed request as a console error. */
  expectedFailures: RegExp[];
}

/** Every test fails on a console error, an uncaught exception or a request to another host. */
export const test = base.extend<TestFixtures, { sharedWeir: Weir }>({
  sharedWeir: [
    async ({}, use) => {
      const weir = new Weir({ conf: SHARED_CONF });
      try {
        await weir.waitUntilReady();
        await use(weir);
      } finally {
        await weir.stop();
      }
    },
    { scope: "worker" },
  ],

  weir: async ({ sharedWeir }, use, testInfo) => {
    const logStart = sharedWeir.log().length;
    await use(sharedWeir);
    await attachOnFailure(testInfo, sharedWeir.log().slice(logStart));
    await sharedWeir.clear();
  },

  startWeir: async ({}, use, testInfo) => {
    const started: Weir[] = [];
    await use(async (options = {}) => {
      const weir = new Weir({ ...options, conf: { "provisioner.spare_slots": "0", ...options.conf } });
      started.push(weir);
      await weir.waitUntilReady();
      return weir;
    });
    for (const weir of started) {
      await attachOnFailure(testInfo, weir.log());
      await weir.stop();
    }
  },

  baseURL: ({ sharedWeir }, use) => use(sharedWeir.url),

  expectedFailures: ({}, use) => use([]),

  // Depends on the services, so that the page is closed before they are cleared or stopped.
  // eslint-disable-next-line @typescript-eslint/no-unused-vars
  page: async ({ page, context, expectedFailures, weir, startWeir }, use, testInfo) => {
    const problems = watch(context, expectedFailures);
    await use(page);
    const found = [...problems];
    if (testInfo.status !== testInfo.expectedStatus)
      await page.screenshot({ path: testInfo.outputPath("failure.png") });
    await page.close();
    expect(found, "console errors and requests to other hosts").toEqual([]);
  },
});

async function attachOnFailure(testInfo: TestInfo, log: string) {
  if (testInfo.status === testInfo.expectedStatus) return;
  const path = testInfo.outputPath("serve.log");
  await appendFile(path, log);
  await testInfo.attach("serve.log", { path });
}

function watch(context: BrowserContext, expectedFailures: RegExp[]): string[] {
  const problems: string[] = [];
  context.on("weberror", (error) => problems.push(`uncaught: ${error.error().stack}`));
  context.on("console", (message) => {
    const { url } = message.location();
    const failedRequest = message.text().startsWith("Failed to load resource");
    const expected = failedRequest && expectedFailures.some((pattern) => pattern.test(url));
    if (message.type() === "error" && !expected) problems.push(`console: ${message.text()} (${url})`);
  });
  context.on("request", (request) => {
    const { hostname, protocol } = new URL(request.url());
    if (protocol !== "data:" && protocol !== "blob:" && hostname !== "127.0.0.1")
      problems.push(`request: ${request.url()}`);
  });
  return problems;
}
