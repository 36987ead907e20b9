import { readSheet } from "read-excel-file/node";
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
  const signed = changelog.slice(1).map((line) => Number(line[1] + line.split(",")[2]));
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

test("downloads keep text as text, and nested values as JSON", { tag: "@long" }, async ({ page }) => {
  const editor = await Editor.open(page);
  await editor.run(`SELECT '00501' AS zip, '12E3' AS code, '=1+1' AS \`=sum\`, 'Zoë' AS name, -2.50 AS price,
    9007199254740993 AS big, DATE '2026-03-08' AS \`day\`, TIMESTAMP '2026-03-08 02:30:00.250' AS ts, TRUE AS flag,
    CAST(NULL AS INT) AS absent, ARRAY['a, b', 'c'] AS list, CAST(ROW(1, 'x') AS ROW<id INT, tag STRING>) AS pair`);
  await expect(editor.rows).toHaveCount(1);

  const [heading, row] = await readSheet(await editor.downloadBytes("Excel"));
  expect(heading.slice(0, 3)).toEqual(["zip", "code", "=sum"]);
  expect(row).toEqual([
    ...["00501", "12E3", "=1+1", "Zoë", -2.5, "9007199254740993"],
    ...[new Date("2026-03-08T00:00Z"), expect.any(Date), true, null, '["a, b","c"]', '{"id":1,"tag":"x"}'],
  ]);
  // The reader truncates the fraction of a day.
  expect(Math.abs(Number(row[7]) - Date.parse("2026-03-08T02:30:00.250Z"))).toBeLessThanOrEqual(1);
  expect(await editor.download("CSV")).toMatch(/^\uFEFFzip,code,'=sum,.*\n00501,12E3,'=1\+1,Zoë,-2\.50,/);
  expect(JSON.parse(await editor.download("JSON Lines"))).toMatchObject({
    list: ["a, b", "c"],
    pair: { id: 1, tag: "x" },
  });
});

test("sorts an updating result by keys that it does not select", { tag: "@long" }, async ({ page }) => {
  const editor = await Editor.open(page);
  const shown = async () => (await editor.cells()).flat();
  await editor.run(`${sequence(12)} SELECT n FROM numbers ORDER BY MOD(n * 5, 13) DESC LIMIT 4;`);
  await expect.poll(shown).toEqual(["5", "10", "2", "7"]);
  // The groups 0 to 3 have 1, 2, 4 and 5 rows.
  await editor.run(`${sequence(12)}
    SELECT k FROM (SELECT CAST(LOG2(n + 0.5) AS INT) AS k FROM numbers) GROUP BY k ORDER BY COUNT(*) DESC LIMIT 3;`);
  await expect.poll(shown).toEqual(["3", "2", "1"]);
});

test.describe("in a time zone with daylight saving", () => {
  test.use({ timezoneId: "America/New_York" });

  test("a chart has a line for each integer key, and exact times and values", { tag: "@long" }, async ({ page }) => {
    const editor = await Editor.open(page);
    const chart = page.getByRole("figure", { name: "Chart of the result" });
    await editor.run(`SELECT * FROM (VALUES
      (TIMESTAMP '2026-03-08 02:30:00', 1, 22345678901234), (TIMESTAMP '2026-03-08 02:30:00', 2, 9007199254740993),
      (TIMESTAMP '2026-03-08 05:00:00', 1, 5), (TIMESTAMP '2026-03-08 05:00:00', 2, 6)) AS sales (ts, shop, total)`);
    await expect(editor.rows).toHaveCount(4);
    await page.getByText("Chart", { exact: true }).click();
    await expect(page.getByRole("combobox", { name: "Lines by" })).toHaveValue("1");
    await chart.locator(".u-over").hover({ position: { x: 2, y: 20 } });
    await expect(chart).toHaveText("shop 122,345,678,901,234shop 29,007,199,254,740,99302:30:00");

    await editor.run("SELECT * FROM (VALUES (DATE '2026-03-06', 1), (DATE '2026-03-10', 5)) AS days (d, total)");
    await expect(editor.rows).toHaveCount(2);
    // The axes are drawn on a canvas.
    const drawn = await page.evaluateHandle(() => {
      const texts: string[] = [];
      CanvasRenderingContext2D.prototype.fillText = (text) => texts.push(text);
      return texts;
    });
    await page.getByText("Chart", { exact: true }).click();
    await chart.locator(".u-over").hover({ position: { x: 2, y: 20 } });
    await expect(chart).toHaveText("total12026-03-06");
    const labels = await drawn.jsonValue();
    expect(labels).toContain("2026-03-08");
    expect(labels.filter((label) => label.includes(":"))).toEqual([]);
  });
});
