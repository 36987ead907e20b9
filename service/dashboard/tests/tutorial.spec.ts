import { execFile } from "node:child_process";
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { promisify } from "node:util";
import { Kafka, logLevel } from "kafkajs";
import { Editor } from "./sql-editor";
import { test as base, expect } from "./support/fixtures";
import { sharedBroker } from "./support/kafka";
import { withS3 } from "./support/s3";

const TUTORIAL = readFileSync(new URL("../../../docs/getting-started.md", import.meta.url), "utf8");
const TOPIC = `shop-sales-${randomUUID().slice(0, 8)}`;

const test = base.extend<{ s3Env: NodeJS.ProcessEnv }>({ s3Env: ({}, use) => withS3(use) });

/** The tutorial's first code block that has this text. */
function block(text: string): string {
  const code = TUTORIAL.split(/^```.*\n/m).find((part, index) => index % 2 === 1 && part.includes(text));
  if (!code) throw new Error(`the tutorial has no code block with "${text}"`);
  return code.replaceAll("127.0.0.1:9092", sharedBroker()).replaceAll("shop-sales", TOPIC);
}

test.beforeAll(async () => {
  const admin = new Kafka({ brokers: [sharedBroker()], logLevel: logLevel.NOTHING, retry: { retries: 10 } }).admin();
  const topics = [{ topic: TOPIC, numPartitions: 1 }];
  await admin.createTopics({ topics, waitForLeaders: false }).finally(() => admin.disconnect());
});

test(
  "follows the tutorial from a Kafka topic to S3",
  { tag: "@long" },
  async ({ s3Env: env, page, startWeir, expectedFailures }) => {
    const weir = await startWeir({ env });
    const editor = new Editor(page);
    const dialog = page.getByRole("dialog");
    const screenshot = (name: string) => page.screenshot({ path: test.info().outputPath(`${name}.png`) });
    const shell = async (commands: string) => {
      const script = `weir() { "$WEIR_BIN" "$@"; }\n${commands}`;
      return (await promisify(execFile)("bash", ["-ec", script], { cwd: weir.directory, env })).stdout;
    };
    const expectOutput = (commands: string, text: string) =>
      expect(async () => expect(await shell(commands)).toContain(text)).toPass({ timeout: 90_000 });

    weir.write("send.sql", block("INSERT INTO topic"));
    await shell(block("12:00:10"));
    await page.goto(`${weir.url}/ui/sql`);

    await test.step("infer", async () => {
      expectedFailures.push(/InferTable/);
      await editor.button("Infer table").click();
      await dialog.getByLabel("Source").fill(`kafka://${sharedBroker()}`);
      await editor.button("Infer and insert").click();
      await expect(dialog.getByRole("alert")).toContainText("the source must be", { ignoreCase: true });
      await dialog.getByLabel("Source").fill(`kafka://${sharedBroker()}/${TOPIC}`);
      await dialog.getByLabel("Table name").fill("sales");
      await screenshot("1-infer-dialog");
      await editor.button("Infer and insert").click();
      await expect(editor.text).toContainText(/^CREATE TEMPORARY TABLE `sales`.*WATERMARK FOR `ts`/);
      await screenshot("1-infer");
    });

    await test.step("preview", async () => {
      await editor.text.press("ControlOrMeta+End");
      await page.keyboard.insertText(block("INSERT INTO revenue"));
      await editor.button("Run").click();
      const sinks = page.getByRole("combobox", { name: "Statement" });
      await expect(sinks).toContainText("INSERT INTO rejects");
      await sinks.selectOption({ label: "6: INSERT INTO revenue" });
      await expect.poll(async () => (await editor.cells()).map((row) => row.at(-1)).sort()).toEqual(["15", "50"]);
      await screenshot("2-preview");
      await editor.button("Cancel").click();
    });

    await test.step("test", async () => {
      await page.getByRole("tab", { name: "Tests" }).click();
      await page.getByLabel("Test cases").fill(block("cases:").replace("total: 5", "total: 6"));
      await editor.button("Run tests").click();
      await expect(page.getByLabel("Test results")).toContainText(/Failed[^]*- \{.*6\}\s+\+ \{.*5\}/);
      await screenshot("3-test-failed");
      await page.getByLabel("Test cases").fill(block("cases:"));
      await expect(page.getByText("0 of 1 cases passed before your last edit")).toBeVisible();
      await editor.button("Run tests").click();
      await expect(page.getByText("1 of 1 cases passed")).toBeVisible();
      await screenshot("3-test-passed");
    });

    await test.step("deploy", async () => {
      await editor.button("Deploy as application").click();
      await dialog.getByLabel("Name").fill("revenue");
      await editor.button("Review").click();
      await expect(dialog).toContainText("creates the application");
      await screenshot("4-deploy");
      await editor.button("Deploy").click();
      await expect(dialog).toContainText("succeeded");
      await expectOutput(block("SELECT shop, total FROM"), '{"shop":"north","total":50}');
    });

    await test.step("inspect", async () => {
      await dialog.getByRole("link", { name: "Open application" }).click();
      await shell(block("out of paper"));
      const problems = page.getByRole("region", { name: "Row problems" });
      await expect(problems).toContainText("out of paper");
      await expect(problems).toContainText(/\blate\b/);
      await problems.scrollIntoViewIfNeeded();
      await screenshot("5-row-problems");

      await page.getByRole("tab", { name: "State" }).click();
      await editor.button("window_aggregate_groups").click();
      await editor.button("Run query").click();
      await expect(editor.rows.filter({ hasText: "south" })).toContainText("40");
      await screenshot("5-state");

      await page.goto(`${weir.url}/ui/jobs/${(await weir.application("revenue")).application.jobId}`);
      const graph = page.getByRole("region", { name: "Job graph" });
      await graph.getByRole("link", { name: /Source: sales/ }).press("Enter");
      const sample = page.getByRole("table", { name: "Sampled rows" });
      weir.write("records.txt", '{"shop": "north", "amount": 12, "ts": "2026-01-01 12:01:40"}');
      await expect(async () => {
        await editor.button("Sample rows").click();
        await shell("weir sql send.sql");
        await expect(sample).toContainText("north", { timeout: 10_000 });
      }).toPass();
      await sample.scrollIntoViewIfNeeded();
      await screenshot("5-sample");
    });

    await test.step("change", async () => {
      weir.write("revenue.sql", (await weir.rpc("ApplicationService/GetCode", { name: "revenue" })).sql);
      await page.goto(`${weir.url}/ui/sql?application=revenue`);
      await editor.write(await shell(`${block("sed -i")}cat revenue.sql`));
      await page.getByRole("tab", { name: "Tests" }).click();
      await editor.button("Run tests").click();
      await expect(page.getByText("1 of 1 cases passed")).toBeVisible();
      await editor.button("Deploy update").click();
      await editor.button("Review").click();
      await expect(dialog.getByRole("table", { name: "Effect on state" })).toContainText("Kept");
      await screenshot("6-change");
      await editor.button("Deploy").click();
      await expect(dialog).toContainText("succeeded");
      await shell(block("12:02:30"));
      await expectOutput(block("average FROM"), '{"shop":"south","total":50,"average":25}');
    });
  },
);
