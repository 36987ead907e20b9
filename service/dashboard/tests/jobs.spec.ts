import { randomUUID } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { Kafka, logLevel, Partitioners } from "kafkajs";
import { HTML } from "./sql-editor";
import { expect, test } from "./support/fixtures";
import { sharedBroker } from "./support/kafka";
import { countingScript, FAILING_SCRIPT } from "./support/scripts";
import type { Message, Weir } from "./support/weir";

async function submit(weir: Weir, sqlScript: string, request: Message = {}): Promise<string> {
  return (await weir.rpc("JobService/SubmitJob", { requestId: randomUUID(), sqlScript, ...request })).jobIds[0];
}

/** All rows have one key, and the sink's rate limit slows the job without using CPU. */
const slowSink = (directory: string) => `SET 'execution.checkpointing.dir' = 'file://${directory}/checkpoints';
SET 'execution.checkpointing.interval' = '1 s';
SET 'execution.checkpointing.timeout' = '4 s';
SET 'execution.checkpointing.tolerable-failed-checkpoints' = '1000';
CREATE TABLE events (k INT, v INT, t AS PROCTIME()) WITH (
  'connector' = 'datagen', 'rows-per-second' = '2000', 'fields.k.min' = '1', 'fields.k.max' = '1');
CREATE TABLE slow (n BIGINT) WITH ('connector' = 'blackhole', 'sink.rows-per-second' = '4');
INSERT INTO slow SELECT COUNT(v) OVER (PARTITION BY k ORDER BY t ROWS BETWEEN 1 PRECEDING AND CURRENT ROW) FROM events;`;

test(
  "names a bottleneck, and shows its skew and the checkpoints that it delays",
  { tag: "@long" },
  async ({ page, weir }) => {
    await submit(weir, slowSink(weir.directory), { jobName: HTML, parallelism: 2 });
    await page.goto("/ui/jobs?state=active");
    await page.getByRole("link", { name: HTML }).click();
    await expect(page.getByRole("heading", { level: 1 })).toHaveText(HTML);
    const graph = page.getByRole("region", { name: "Job graph" });
    const sink = graph.getByRole("link", { name: /Sink: slow/ });
    const position = () => sink.evaluate((link) => link.parentElement?.style.transform);
    const firstPosition = await position();

    const finding = page.getByRole("note", { name: /Bottleneck/ });
    await expect(finding).toContainText(/Sink: slow.*rate limit/);
    await expect(sink).toContainText(/Bottleneck.*External wait([5-9]\d|100)%/);
    await expect(graph.getByRole("link", { name: /Source: events/ })).toContainText(/Backpressured[1-9]\d+%/);
    await expect(graph.getByText("Hash")).toBeVisible();
    expect(await position()).toBe(firstPosition);

    await graph.getByRole("link", { name: /Source: events/ }).press("Enter");
    await expect(page.getByRole("region", { name: /^Vertex.*Source: events/ })).toBeVisible();
    await finding.getByRole("link", { name: "Show the vertex" }).click();
    await expect(page).toHaveURL(/\?vertex=\d+$/);
    const vertex = page.getByRole("region", { name: /^Vertex.*Sink: slow/ });
    await expect(vertex).toContainText(/Skewed.*has 100% of the records, 2\.0 times the mean/);
    await expect(vertex.locator("tbody td:first-child")).toHaveText([/^0(Bottleneck)?$/, /^1(Bottleneck)?$/]);

    await page.getByRole("tab", { name: "Checkpoints" }).click();
    await expect(page.getByRole("region", { name: /Checkpoint \d+ in progress/ })).toContainText(
      /Sink: slow: waiting|uploading/,
    );
    const failed = page.getByRole("region", { name: "Checkpoint history" }).getByRole("row", { name: /Failed/ });
    await expect(failed.first()).toContainText(/expired|time|within/i);

    await page.getByRole("button", { name: "Cancel job" }).click();
    await page.getByRole("button", { name: "Cancel without a savepoint" }).click();
    await expect(page.getByText("The job was canceled at")).toBeVisible();
  },
);

test("names the Kafka partition that holds back the watermark", { tag: "@long" }, async ({ page, weir }) => {
  const broker = sharedBroker();
  const topic = `clicks-${randomUUID().slice(0, 8)}`;
  const kafka = new Kafka({ brokers: [broker], logLevel: logLevel.NOTHING, retry: { retries: 10 } });
  const [admin, producer] = [kafka.admin(), kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })];
  try {
    await admin.createTopics({ topics: [{ topic, numPartitions: 3 }], waitForLeaders: false });
    await producer.connect();
    const messages = [0, 2].map((partition) => ({ partition, value: `{"ts": "2024-05-01 12:00:0${partition}"}` }));
    await expect(() => producer.send({ topic, messages })).toPass();
  } finally {
    await Promise.all([admin.disconnect(), producer.disconnect()]);
  }
  const jobId = await submit(
    weir,
    `CREATE TABLE clicks (ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'kafka', 'topic' = '${topic}',
      'properties.bootstrap.servers' = '${broker}', 'scan.startup.mode' = 'earliest-offset', 'format' = 'json');
    CREATE TABLE counts (n BIGINT) WITH ('connector' = 'blackhole');
    INSERT INTO counts SELECT COUNT(*) FROM TABLE(TUMBLE(TABLE clicks, DESCRIPTOR(ts), INTERVAL '1' SECOND))
    GROUP BY window_start, window_end;`,
  );

  await page.goto(`/ui/jobs/${jobId}`);
  const finding = page.getByRole("note", { name: "Watermark stalled" });
  await expect(finding).toContainText(`topic '${topic}', partition 1`);
  await expect(finding).toContainText("idle-timeout");
  await finding.getByRole("link", { name: "Show watermarks" }).click();
  await expect(page.getByRole("table", { name: "Splits" }).locator("tbody tr")).toHaveText([
    /partition 1Holds back the watermark0None/,
    /partition 0Active02024-05-01 12:00:00\.0002 s/,
    /partition 2Active02024-05-01 12:00:02\.0000 ms/,
  ]);
  await expect(page.getByText(/Waiting for .*partition 1\./)).toBeVisible();

  try {
    await producer.connect();
    await producer.send({ topic, messages: [{ partition: 1, value: '{"ts": "2024-05-01 12:00:01"}' }] });
  } finally {
    await producer.disconnect();
  }
  await expect(page.getByText(/The lowest split is .*partition 0\./)).toBeVisible();
});

test("takes a savepoint of a plain job, rescales it and stops it", { tag: "@long" }, async ({ page, weir }) => {
  const jobId = await submit(weir, countingScript("plain"));
  await page.goto(`/ui/jobs/${jobId}/checkpoints`);
  await expect(page.getByText("No problem found")).toBeVisible();
  const dialog = page.getByRole("dialog");
  const savepoint = async (action: string, confirmation: string) => {
    await page.getByRole("button", { name: action, exact: true }).click();
    await dialog.getByLabel("Directory").fill(join(weir.directory, "savepoints"));
    await dialog.getByRole("button", { name: confirmation }).click();
    const path = await dialog.locator("pre").innerText();
    expect(existsSync(path.replace("file://", ""))).toBe(true);
    await dialog.getByRole("button", { name: "Done" }).click();
    return path;
  };

  const path = await savepoint("Savepoint", "Take savepoint");
  await page
    .getByRole("row", { name: /Completed Savepoint/ })
    .getByRole("button")
    .click();
  await expect(dialog).toContainText(path);
  await expect(dialog.getByRole("row", { name: /Sink: counts/ })).toContainText("1 of 1");
  await page.keyboard.press("Escape");

  await page.getByRole("button", { name: "Rescale" }).click();
  await dialog.getByRole("textbox", { name: "Parallelism" }).fill("2");
  await dialog.getByRole("button", { name: "Rescale" }).click();
  await expect(page.getByRole("group", { name: "Parallelism" })).toContainText("4 of 4 subtasks running");

  expect(await savepoint("Stop", "Stop job")).not.toBe(path);
  await expect(page.getByText("The job finished at")).toBeVisible();
  await expect(page.getByRole("button", { name: "Cancel job" })).toHaveCount(0);
  await page.getByRole("tab", { name: "Graph" }).click();
  await expect(page.getByRole("region", { name: "Job graph" }).getByRole("link", { name: /2 subtasks/ })).toHaveCount(
    2,
  );
  await page.getByRole("tab", { name: "Configuration" }).click();
  await expect(page.getByRole("region", { name: "Execution" })).toContainText("RuntimeNative");
});

test("explains a failed job and an unknown one", async ({ page, weir, expectedFailures }) => {
  await submit(weir, FAILING_SCRIPT, { jobName: "divides" });
  await page.goto("/ui/jobs?state=failed&search=divid");
  await expect(page.getByRole("table", { name: "Jobs" }).locator("tbody tr")).toHaveText([/divides.*Failed/]);
  await page.getByRole("link", { name: "divides" }).click();
  await expect(page.getByRole("note", { name: "Job failed" })).toContainText(/by zero/i);
  await page.getByRole("link", { name: "Show exceptions" }).click();
  await expect(page.getByRole("region", { name: "Exception history" })).toContainText(
    /by zero.*Job failed.*subtask 0/i,
  );

  expectedFailures.push(/GetJob$/);
  await page.goto(`/ui/jobs/${"0".repeat(32)}`);
  await expect(page.getByText("This job does not exist")).toBeVisible();
});

test("a job's page agrees with its state after restarts", { tag: "@long" }, async ({ page, startWeir }) => {
  const weir = await startWeir();
  const script = `SET 'execution.checkpointing.dir' = 'file://${weir.directory}/checkpoints';
    SET 'execution.checkpointing.interval' = '200 ms';
    ${countingScript("survivor")}`;
  const [running, stopped] = [await submit(weir, script), await submit(weir, script)];
  for (const jobId of [running, stopped]) {
    const completed = async () => Number((await weir.rpc("MonitorService/ListCheckpoints", { jobId })).completed ?? 0);
    await expect.poll(completed).toBeGreaterThan(5);
  }
  await weir.rpc("JobService/StopJob", { jobId: stopped, savepointDirectory: join(weir.directory, "savepoints") });
  await page.goto(`${weir.url}/ui/jobs/${stopped}`);
  const totals = page.getByRole("table", { name: "Subtasks" }).getByText(/ total$/);
  await expect(totals.last()).toHaveText(/^[1-9]/);
  const before = await totals.allInnerTexts();

  weir.killTaskManagers();
  await page.goto(`${weir.url}/ui/jobs/${running}`);
  await expect(page.getByRole("note", { name: "Running after a restart" })).toBeVisible();
  await expect(page.getByText("Running", { exact: true }).first()).toBeVisible();

  await page.goto("about:blank");
  await weir.restart();
  await page.goto(`${weir.url}/ui/jobs/${stopped}`);
  await expect(totals).toHaveText(before);
  await page.getByRole("tab", { name: "Checkpoints" }).click();
  await expect(page.getByText("Only the retained checkpoints are known")).toBeVisible();

  await page.goto(`${weir.url}/ui/jobs/${running}`);
  await expect(page.getByText("Running", { exact: true }).first()).toBeVisible();
  await expect(page.getByRole("note", { name: "Job restarting" })).toHaveCount(0);
});

test("the boxes of a graph grow with the browser's font size", { tag: "@long" }, async ({ page, weir }) => {
  const jobId = await submit(weir, countingScript("large"));
  const browser = await page.context().newCDPSession(page);
  await browser.send("Page.setFontSizes", { fontSizes: { standard: 28 } });
  await page.goto(`/ui/jobs/${jobId}`);
  await expect(page.locator("html")).toHaveCSS("font-size", "28px");
  const boxes = page.getByRole("region", { name: "Job graph" }).getByRole("link", { name: /out \d/ });
  await expect(boxes).toHaveCount(2);
  const overflows = (box: Element) => box.scrollWidth > box.clientWidth || box.scrollHeight > box.clientHeight;
  for (const box of await boxes.all()) expect(await box.evaluate(overflows)).toBe(false);
});
