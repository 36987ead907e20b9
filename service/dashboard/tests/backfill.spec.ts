import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { Editor } from "./sql-editor";
import { expect, test } from "./support/fixtures";

/** Adds so much input that the replay lasts until it is cancelled. */
const FLOODED = "(SELECT * FROM numbers UNION ALL SELECT * FROM flood)";

const script = (input: string, value: string, source = "numbers") => `CREATE TEMPORARY TABLE numbers (n BIGINT) WITH (
  'connector' = 'filesystem', 'path' = '${input}', 'format' = 'csv', 'source.monitor-interval' = '200 ms');
CREATE TEMPORARY TABLE flood (n INT) WITH ('connector' = 'datagen',
  'number-of-rows' = '1000000000000', 'rows-per-second' = '1000000000000');
CREATE TEMPORARY TABLE totals (k BIGINT, total BIGINT) WITH ('connector' = 'print');
INSERT INTO totals SELECT n % 2, ${value} FROM ${source} GROUP BY n % 2;`;

test("compares the rows of an edit with those of the deployed version", { tag: "@long" }, async ({ page, weir }) => {
  const input = join(weir.directory, "compared");
  mkdirSync(input);
  weir.write("compared/1.csv", "100\n200\n401\n");
  await weir.deploy("compared", script(input, "SUM(n)"));
  const editor = await Editor.open(page, "?application=compared");

  await expect(editor.text).toContainText("SUM(n)");
  await editor.write(script(input, "SUM(n) + n % 2"));
  await editor.button("Deploy update").click();
  await editor.button("Review").click();
  await editor.button("Compare versions").click();
  const comparison = page.getByRole("region", { name: "Comparison" });
  await expect(comparison).toContainText("totals: 1 removed, 1 added, 1 unchanged");
  await expect(comparison).toContainText('+ {"k": 1, "total": 402}');
  expect((await weir.application("compared")).version.number).toBe("1");
});

test("offers a backfill, cancels it, and completes another", { tag: "@long" }, async ({ page, weir }) => {
  const input = join(weir.directory, "numbers");
  mkdirSync(input);
  weir.write("numbers/1.csv", "100\n200\n400\n");
  await weir.deploy("sums", script(input, "SUM(n)"));
  const editor = await Editor.open(page, "?application=sums");
  const dialog = page.getByRole("dialog");

  await expect(editor.text).toContainText("SUM(n)");
  await editor.write(script(input, "SUM(n) + MAX(n)", FLOODED));
  await editor.button("Deploy update").click();
  await editor.button("Review").click();
  await editor.button("Review with a backfill").click();
  await expect(dialog.getByRole("alert", { name: "Backfill" })).toContainText("totals");
  await editor.button("Deploy").click();
  await expect(editor.button("Cancel backfill")).toBeVisible();

  await dialog.getByRole("link", { name: "Open application" }).click();
  const notice = page.getByRole("note").filter({ hasText: "Backfill to version 2 in progress" });
  await expect(notice).toContainText(/\(.+\)/);
  await editor.button("Cancel backfill").click();
  await editor.button("Discard the replay").click();
  await expect(notice).toBeHidden();
  expect((await weir.application("sums")).operation.status).toBe("STATUS_CANCELLED");

  await editor.button("Update").click();
  await page.getByLabel("Backfill").check();
  await page.getByLabel("Accept an inexact result").check();
  await page.getByLabel("Replay from").fill("2020-01-01T08:00");
  await editor.button("Review").click();
  await editor.button("Deploy").click();
  await expect(dialog).toContainText(/Backfill.* succeeded/);
});
