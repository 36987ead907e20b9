import { expect, test } from "./support/fixtures";
import { countingScript } from "./support/scripts";

test(
  "lists, searches and sorts 200 applications without a request for each",
  { tag: "@long" },
  async ({ page, startWeir }) => {
    const weir = await startWeir();
    const request = { noStart: true, deferChecks: true };
    const create = (n: number) =>
      weir.deploy(`app-${n}`, countingScript("row"), { description: n % 50 ? "" : "Billing" }, request);
    for (let first = 1; first <= 200; first += 10) {
      await Promise.all(Array.from({ length: 10 }, (_, index) => create(first + index)));
    }
    const calls: string[] = [];
    page.on("request", (it) => calls.push(...(/\/api\/.*\/(\w+)$/.exec(it.url())?.slice(1) ?? [])));
    await page.goto(`${weir.url}/ui/applications`);
    const names = page.getByRole("table").getByRole("link");
    await expect(page.getByText("All (200)")).toBeVisible();
    await expect(names).toHaveCount(50);
    expect(calls.filter((call) => call === "ListApplications").length).toBeLessThan(50);

    await page.getByRole("button", { name: "4", exact: true }).click();
    await expect(names.last()).toHaveText("app-200");
    await page.keyboard.press("/");
    await page.keyboard.type("billing");
    await expect(names).toHaveText(["app-50", "app-100", "app-150", "app-200"]);
    await page.getByRole("button", { name: "Name" }).click();
    await page.getByRole("button", { name: "Name" }).click();
    await expect(page).toHaveURL(/\?search=billing&sort=-name$/);
    await page.reload();
    await expect(names).toHaveText(["app-200", "app-150", "app-100", "app-50"]);

    await create(250);
    await expect(names.first()).toHaveText("app-250");
    await page.getByText("Running (0)").click();
    await expect(page.getByText("No application matches")).toBeVisible();
    expect(new Set(calls)).toEqual(new Set(["ListApplications", "ListRecentMetrics"]));
  },
);
