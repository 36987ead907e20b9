import { activeJobs, Editor } from "./sql-editor";
import { expect, test } from "./support/fixtures";

const script = (key: string) => `CREATE TEMPORARY TABLE ticks (k INT) WITH (
  'connector' = 'datagen', 'rows-per-second' = '\${input.rate}', 'fields.k.min' = '1', 'fields.k.max' = '3');
CREATE TEMPORARY TABLE counts (k STRING, n BIGINT) WITH ('connector' = 'blackhole');
INSERT INTO counts SELECT CAST(${key} AS STRING), COUNT(*) FROM ticks GROUP BY ${key};`;

test("deploys an application, and shows the effect on state before an update", async ({ page, weir }) => {
  const editor = await Editor.open(page);
  const dialog = page.getByRole("dialog");
  const deploy = dialog.getByRole("button", { name: "Deploy", exact: true });
  const effects = dialog.getByRole("table", { name: "Effect on state" });
  const current = async () => (await weir.application("counts")).version;

  await editor.write(script("k"));
  await editor.button("Deploy as application").click();
  await dialog.getByLabel("Name").fill("counts");
  await dialog.getByLabel("Parallelism").fill("2");
  await editor.button("Add property").click();
  await dialog.getByLabel("Group of property 1").fill("input");
  await dialog.getByLabel("Key of property 1").fill("rate");
  await dialog.getByLabel("Value of property 1").fill("5");
  await editor.button("Review").click();
  await expect(dialog).toContainText("creates the application");
  expect(await weir.rpc("ApplicationService/ListApplications")).toEqual({});
  await deploy.click();
  await expect(dialog).toContainText("succeeded");
  expect((await current()).spec).toMatchObject({ parallelism: 2, properties: { input: { values: { rate: "5" } } } });

  // A field that the editor does not show must survive its updates.
  await weir.deploy("counts", script("k"), { ...(await current()).spec, description: "kept" });
  await Editor.open(page, "?application=counts");
  await expect(editor.text).toContainText("GROUP BY k;");
  await editor.button("Submit job").click();
  await expect(dialog).toContainText("writes to the same tables");
  await dialog.getByRole("button", { name: "Cancel" }).click();
  expect(await activeJobs(weir)).toHaveLength(1);

  await editor.button("Deploy update").click();
  await dialog.getByLabel("Value of property 1").fill("6");
  await editor.button("Review").click();
  await expect(effects.getByRole("row", { name: /Aggregate/ }).last()).toContainText("Kept");
  await expect(dialog).toContainText("as if this query had read all input");
  await expect(deploy).toBeEnabled();
  await page.keyboard.press("Escape");

  await editor.write(script("k + 1"));
  await page.reload();
  await editor.button("Deploy update").click();
  await editor.button("Review").click();
  await expect(effects).toContainText("Dropped");
  await expect(deploy).toBeDisabled();
  expect((await current()).number).toBe("2");
  await dialog.getByLabel("Drop this state and deploy anyway").check();
  await deploy.click();
  await expect(dialog).toContainText("succeeded");
  expect(await current()).toMatchObject({
    number: "3",
    spec: { description: "kept", parallelism: 2, properties: { input: { values: { rate: "6" } } } },
  });
  expect((await weir.rpc("ApplicationService/GetCode", { name: "counts" })).sql).toBe(script("k + 1"));
  await editor.button("Back to the editor").click();
  await expect(page.getByText("counts, version 3")).toBeVisible();
});

test(
  "the review shows a failed connection first, and in another color than the notes",
  { tag: "@long" },
  async ({ page, weir }) => {
    const editor = await Editor.open(page);
    const dialog = page.getByRole("dialog");
    await editor.write(`CREATE TABLE absent (k INT) WITH (
      'connector' = 'filesystem', 'path' = '${weir.directory}/absent', 'format' = 'csv');
    CREATE TABLE ticks (k INT) WITH ('connector' = 'datagen');
    CREATE TABLE counts (k INT, n BIGINT) WITH ('connector' = 'blackhole');
    INSERT INTO counts SELECT k, COUNT(*) FROM (SELECT k FROM absent UNION ALL SELECT k FROM ticks) GROUP BY k;`);
    await editor.button("Deploy as application").click();
    await dialog.getByLabel("Name").fill("misspelled");
    await editor.button("Review").click();
    await expect(editor.button("Deploy anyway")).toBeVisible();
    const failure = dialog.locator("[role=alert], [role=note]").first();
    const note = dialog.getByRole("note").first();
    await expect(failure).toContainText("Connection check failed: absent");
    await expect(dialog.getByText(`${weir.directory}/absent`)).toHaveCount(1);
    await expect(note).not.toHaveCSS(
      "background-color",
      await failure.evaluate((it) => getComputedStyle(it).backgroundColor),
    );
  },
);

test(
  "the review of a script that was run and edited has no conflict, and no effects on state",
  { tag: "@long" },
  async ({ page }) => {
    const tried = (rate: string) => script("k").replaceAll("TEMPORARY ", "").replace("${input.rate}", rate);
    const editor = await Editor.open(page);
    const dialog = page.getByRole("dialog");
    await editor.run(tried("5"));
    await expect(editor.rows.first()).toBeVisible();
    await editor.button("Cancel").click();
    await editor.write(tried("6"));
    await editor.button("Deploy as application").click();
    await dialog.getByLabel("Name").fill("tried");
    await editor.button("Review").click();
    await expect(dialog).toContainText("creates the application");
    await expect(dialog).not.toContainText("shared catalog");
    await expect(dialog.getByRole("table", { name: "Effect on state" })).toBeHidden();
  },
);

test(
  "running an application's script leaves the shared catalog unchanged",
  { tag: "@long" },
  async ({ page, weir }) => {
    await weir.deploy("trial", script("k").replace("${input.rate}", "5"));
    const before = await weir.rpc("CatalogService/GetCatalog");
    const editor = await Editor.open(page, "?application=trial");
    await editor.run("CREATE VIEW tried AS SELECT 7 AS n;\nSELECT n FROM tried;");
    await expect.poll(() => editor.cells()).toEqual([["7"]]);
    expect(await weir.rpc("CatalogService/GetCatalog")).toEqual(before);
  },
);

test(
  "every example is valid, and a refused deployment keeps the form",
  { tag: "@long" },
  async ({ page, expectedFailures }) => {
    expectedFailures.push(/DeployApplication/, /GetApplication/);
    const editor = await Editor.open(page);
    await page.getByRole("tab", { name: "Plan" }).click();
    for (const [example, operator] of [
      ["Tumbling windows", /Window/],
      ["Application", /Sink.*totals/],
      ["Running totals", /^(?![^]*totals)[^]*Aggregate/],
    ] as const) {
      await editor.button("Examples").click();
      await page.getByRole("menuitem", { name: example }).click();
      await expect(page.getByRole("tabpanel")).toContainText(operator);
    }

    await editor.button("Deploy as application").click();
    const dialog = page.getByRole("dialog");
    await expect(dialog).toContainText("needs an INSERT");
    await dialog.getByLabel("Name").fill("query");
    await editor.button("Review").click();
    await expect(dialog.getByRole("alert", { name: "Nothing was deployed" })).toContainText(/INSERT/);
    await expect(dialog.getByLabel("Name")).toHaveValue("query");

    await page.goto("/ui/sql?application=missing");
    await expect(page.getByText('The application "missing" does not exist')).toBeVisible();
  },
);
