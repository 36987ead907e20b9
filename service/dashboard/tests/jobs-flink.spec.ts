import { readFileSync } from "node:fs";
import { expect, test } from "./support/fixtures";
import { buildJar } from "./support/jar";

test("shows a Flink program's bottleneck and stack trace", { tag: "@long" }, async ({ page, weir }) => {
  const code = readFileSync(buildJar(weir.directory)).toString("base64");
  const open = async (name: string, values: Record<string, string>) => {
    const properties = { job: { values: { tag: name, directory: weir.directory, ...values } } };
    const spec = { name, code: "counts.jar", mainClass: "Counts", flinkVersion: "2.3", properties };
    await weir.rpc("ApplicationService/DeployApplication", { requestId: name, spec, code });
    await page.goto(`/ui/jobs?state=active&search=${name}`);
    await page.getByRole("table", { name: "Jobs" }).getByRole("link").first().click();
  };

  // The operator sleeps for each record, which counts as busy.
  await open("sleeping", { slow: "true", rate: "5000" });
  await expect(page.getByText("Flink program", { exact: true })).toBeVisible();
  await expect(page.getByRole("note", { name: /Bottleneck/ })).toContainText(/count.*busy/);
  const graph = page.getByRole("region", { name: "Job graph" });
  await expect(graph.getByRole("link", { name: /^Bottleneck count/ })).toContainText(/Busy([5-9]\d|100)%/);
  await expect(page.getByRole("link", { name: "Manage application" })).toBeVisible();
  await weir.clear();

  await open("throwing", { fault: "row" });
  await page.getByRole("tab", { name: "Exceptions" }).click();
  const trace = page.getByRole("region", { name: "Exception history" }).locator("pre").last();
  await expect(trace).toContainText(/Injected failure in a row\s+at Counts\$Count\.processElement/);
});
