import { expect, test } from "./support/fixtures";
import { countingScript } from "./support/scripts";

test(
  "an application's page shows its pipeline, also on a phone and when it is stopped",
  { tag: "@long" },
  async ({ page, weir }) => {
    const name = "drawn";
    await weir.deploy(name, countingScript(name).replace("'5'", "'50'"), {}, { noStart: true });
    await page.goto(`/ui/applications/${name}?period=1h`);
    const pipeline = page.getByRole("region", { name: "Pipeline" });
    await expect(pipeline).toContainText("when the application starts");

    await weir.rpc("ApplicationService/StartApplication", { name, requestId: "start-drawn" });
    const source = pipeline.getByRole("link", { name: /Source: ticks/ });
    const sink = pipeline.getByRole("link", { name: /Aggregate.*Sink: counts/ });
    await expect(source).toContainText(/Lag.*\d m?s.*Backpressured\d+%.*out [1-9][\d.]*\/s/);
    const sample = page.getByRole("table", { name: "Sampled rows" });
    await sink.click();
    await expect(sample.getByRole("columnheader")).toHaveCount(3);
    await expect(sample).toContainText("+U");
    await source.click();
    await expect(sample.getByRole("columnheader")).toHaveText(["op", "k"]);
    await expect(page).toHaveURL(/period=1h&vertex=\d+$/);

    await page.setViewportSize({ width: 390, height: 800 });
    await expect(async () => {
      const [above, below] = [await source.boundingBox(), await sink.boundingBox()];
      expect(below?.y).toBeGreaterThan(Number(above?.y) + Number(above?.height));
      expect(below?.width).toBeGreaterThan(200);
      expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(390);
    }).toPass();

    await weir.rpc("ApplicationService/StopApplication", { name, requestId: "stop-drawn" });
    await expect(pipeline).toContainText("Not running");
    await expect(sink).not.toContainText("Busy");
    await sink.click();
    await expect(page.getByRole("region", { name: "Sample" })).toContainText("The job is not running.");
  },
);

test("samples a sink's rows and queries the state", { tag: "@long" }, async ({ page, weir }) => {
  const name = "inspected";
  await weir.deploy(name, countingScript(name).replace("'5'", "'50'"));
  const { application } = await weir.rpc("ApplicationService/GetApplication", { name });
  await page.goto(`/ui/jobs/${application.jobId}`);
  const graph = page.getByRole("region", { name: "Job graph" });
  await graph.getByRole("link", { name: /Sink: counts/ }).press("Enter");
  await expect(page.getByLabel("Operator to sample")).toContainText("Sink: counts");
  await page.getByRole("button", { name: "Sample rows" }).click();
  await expect(page.getByRole("table", { name: "Sampled rows" })).toContainText("+U");

  await page.getByRole("tab", { name: "Stacks" }).click();
  await page.getByRole("button", { name: "Capture stacks" }).click();
  await expect(page.getByText("No worker is running")).toBeVisible();

  await weir.rpc("ApplicationService/StopApplication", { name, requestId: "stop-inspected" });
  const status = async () => (await weir.rpc("ApplicationService/GetApplication", { name })).application.status;
  await expect.poll(status).toMatch(/READY/);
  await page.goto(`/ui/applications/${name}/state`);
  await page.getByRole("button", { name: "group_aggregate_groups" }).click();
  await page.getByRole("button", { name: "Run query" }).click();
  await expect(page.getByRole("table", { name: "Result" }).locator("tbody")).toContainText(/\d/);
});
