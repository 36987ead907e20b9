import { existsSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "./support/fixtures";
import { buildJar, FLINK } from "./support/jar";

test("uploads and deploys a jar", { tag: "@long" }, async ({ page, weir }) => {
  await page.goto("/ui/deploy");
  await page.locator("input[type=file]").setInputFiles(buildJar(weir.directory));
  await page.getByLabel("Main class").fill("Counts");
  await page.getByLabel("Flink version").fill(FLINK);
  await page.getByRole("button", { name: "Add argument" }).click();
  await page.getByLabel("Value of argument 1").fill(weir.directory);
  await page.getByRole("button", { name: "Add property" }).click();
  await page.getByLabel("Group of property 1").fill("job");
  await page.getByLabel("Key of property 1").fill("tag");
  await page.getByLabel("Value of property 1").fill("v1");
  await page.getByRole("button", { name: "Review" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Deploy" }).click();
  await page.getByRole("button", { name: "Done" }).click();

  await expect(page.getByRole("region", { name: "Configuration" })).toContainText("Flink jar · counts.jar");
  await expect(page.getByRole("group", { name: "Records in" })).toContainText(/[1-9][\d.]*\/s/);
  expect(existsSync(join(weir.directory, "runs"))).toBe(true);
});

test("explains why a file cannot be deployed", { tag: "@long" }, async ({ page, weir, expectedFailures }) => {
  expectedFailures.push(/DeployApplication/);
  await page.goto("/ui/deploy");
  await page.getByLabel("Name").fill("rejected");
  const cases: [string, string | Uint8Array, RegExp][] = [
    ["empty.sql", "", /empty\.sql is empty/],
    ["image.png", new Uint8Array([0x89, 0x50, 0x4e, 0x47]), /not a text file/],
    ["utf16.sql", Buffer.from("\ufeff\nINSERT INTO missing SELECT 1;", "utf16le"), /line 2.*missing/is],
    ["broken.jar", "not an archive", /jar.*(zip|archive)|(zip|archive).*jar/is],
  ];
  for (const [name, content, error] of cases) {
    await page.locator("input[type=file]").setInputFiles(weir.write(name, content));
    await page.getByRole("button", { name: "Review" }).click();
    await expect(page.getByRole("alert", { name: "Cannot deploy" })).toContainText(error);
  }
  expect(await weir.rpc("ApplicationService/ListApplications")).toEqual({});
});
