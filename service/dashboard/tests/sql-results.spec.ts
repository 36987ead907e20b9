import { activeJobs, Editor, HTML } from "./sql-editor";
import { expect, test } from "./support/fixtures";

const sequence = (end: number) => `CREATE TEMPORARY TABLE numbers (n INT) WITH ('connector' = 'datagen',
  'rows-per-second' = '100000', 'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '${end}');`;

test("shows the live rows of the starter example, and leaves no query running", async ({ page, weir }) => {
  const editor = await Editor.open(page);
  const orders = async () => (await editor.cells()).reduce((sum, [, count]) => sum + Number(count), 0);
  await editor.button("Run").click();
  await expect(editor.rows).toHaveCount(5);
  await expect.poll(orders).toBeGreaterThan(await orders());

  await editor.button("Pause").click();
  await expect(page.getByText("Paused", { exact: true })).toBeVisible();
  const whenPaused = await orders();
  await page.getByText("Changelog", { exact: true }).click();
  const changelog = (await editor.download("CSV")).trim().split("\n");
  expect(changelog[0]).toBe("op,product,orders,revenue");
  // The changelog adds up to the table, so neither has moved since the pause.
  const signed = changelog.slice(1).map((line) => Number(line[0] + line.split(",")[2]));
  expect(signed.reduce((sum, count) => sum + count)).toBe(whenPaused);
  await page.getByText("Table", { exact: true }).click();
  await editor.button("Resume").click();
  await expect.poll(orders).toBeGreaterThan(whenPaused);

  const cancel = () => editor.button("Cancel").click();
  const leave = () => page.getByRole("link", { name: "Jobs", exact: true }).click();
  await cancel();
  await expect(page.getByText("Canceled", { exact: true })).toBeVisible();
  await expect(editor.rows).toHaveCount(5);
  await expect.poll(() => activeJobs(weir)).toEqual([]);
  for (const end of [leave, () => page.close({ runBeforeUnload: true })]) {
    await Editor.open(page);
    await editor.button("Run").click();
    await expect(editor.rows.first()).toBeVisible();
    expect(await activeJobs(weir)).toHaveLength(1);
    await end();
    await expect.poll(() => activeJobs(weir)).toEqual([]);
  }
});

test("charts a running result as bars, and a result with times as lines", { tag: "@long" }, async ({ page }) => {
  const editor = await Editor.open(page);
  const chart = page.getByRole("figure", { name: "Chart of the result" });
  await editor.button("Run").click();
  await page.getByText("Chart", { exact: true }).click();
  await expect(chart).toHaveText(/^revenue of \w+[\d.,]+$/);
  await page.getByRole("combobox", { name: "Y axis" }).selectOption("orders");
  const orders = async () => Number(await chart.locator("b").innerText());
  await expect.poll(orders).toBeGreaterThan((await orders()) + 5);
  await expect(chart.locator("canvas")).toBeVisible();

  await editor.run(`SELECT * FROM (VALUES
    (TIMESTAMP '2026-01-01 12:01:00', 'north', -2.5), (TIMESTAMP '2026-01-01 12:01:00', 'south', 7.0),
    (TIMESTAMP '2026-01-01 12:00:00', 'north', 1.0)) AS sales (ts, shop, total)`);
  await expect(editor.rows).toHaveCount(3);
  await page.getByText("Chart", { exact: true }).click();
  await expect(chart).toHaveText("north-2.5south7");
  await chart.locator(".u-over").hover({ position: { x: 2, y: 20 } });
  await expect(chart).toHaveText("north1south–12:00:00");
});

test("shows and downloads values exactly", { tag: "@long" }, async ({ page }) => {
  const editor = await Editor.open(page);
  await editor.run(`SELECT 9007199254740993 AS big, CAST('12345678901234567890.10' AS DECIMAL(22, 2)) AS price,
    CAST(NULL AS STRING) AS absent, 'NULL' AS word, '' AS blank, TRUE AS flag, '${HTML}' AS \`<b>x</b>\``);
  await expect
    .poll(() => editor.cells())
    .toEqual([["9007199254740993", "12345678901234567890.10", "NULL", "NULL", "", "TRUE", HTML]]);
  const cells = editor.rows.getByRole("cell");
  await expect(cells.nth(2).locator("i")).toHaveCSS("font-style", "italic");
  await expect(cells.nth(3).locator("*")).toHaveCount(0);
  await expect(page.getByRole("columnheader", { name: "<b>x</b>" })).toBeVisible();

  expect(await editor.download("CSV")).toBe(
    "big,price,absent,word,blank,flag,<b>x</b>\n" +
      '9007199254740993,12345678901234567890.10,,NULL,"",TRUE,"<img src=x onerror=""console.error(1)"">"\n',
  );
  expect(await editor.download("JSON Lines")).toBe(
    '{"big":9007199254740993,"price":12345678901234567890.10,"absent":null,"word":"NULL","blank":"","flag":true,' +
      `"<b>x</b>":${JSON.stringify(HTML)}}\n`,
  );
  await editor.button("Show row 1").click();
  await expect(page.getByRole("dialog")).toContainText(HTML);
});

test("orders an updating result, and keeps only the latest rows of a large one", { tag: "@long" }, async ({ page }) => {
  const editor = await Editor.open(page);
  await editor.run(`${sequence(12_000)}
    SELECT MOD(n, 7) AS k, SUM(n) AS total FROM numbers GROUP BY MOD(n, 7) ORDER BY total DESC LIMIT 3;
    SELECT n FROM numbers;`);
  await expect(page.getByText("Latest 10,000 of 12,000 rows")).toBeVisible();
  expect(await editor.rows.count()).toBeLessThan(100);
  const lines = (await editor.download("CSV")).trim().split("\n");
  expect([lines.length, lines[1], lines.at(-1)]).toEqual([10_001, "2001", "12000"]);

  const totals = [0, 1, 2, 3, 4, 5, 6].map((k) => [k, 0]);
  for (let n = 1; n <= 12_000; n++) totals[n % 7][1] += n;
  const expected = totals.sort((a, b) => b[1] - a[1]).slice(0, 3);
  await page.getByRole("combobox", { name: "Statement" }).selectOption({ index: 0 });
  await expect.poll(() => editor.cells()).toEqual(expected.map((row) => row.map(String)));
});
