import { expect, test } from "./support/fixtures";
import { countingScript } from "./support/scripts";
import { POLL, tokenOf } from "./support/weir";

test("signs in, disables what the role may not do, and signs out", async ({ page, startWeir, expectedFailures }) => {
  const users = [
    { name: "ada", role: "admin" },
    { name: "vera", role: "viewer" },
    { name: "shop", role: "operator", applications: ["shop-"] },
  ];
  const weir = await startWeir({ users });
  await weir.deploy("billing", countingScript("billing"), {}, { noStart: true });
  await weir.deploy("shop-orders", countingScript("shop"), {}, { noStart: true });
  expectedFailures.push(/\/auth\/session$/);
  const signIn = async (user: string) => {
    await page.getByLabel("Access token").fill(tokenOf(user));
    await page.keyboard.press("Enter");
  };

  await page.goto(`${weir.url}/ui/applications/billing/versions`);
  await signIn("nobody");
  await expect(page.getByRole("alert")).toContainText("token");
  await signIn("vera");
  await expect(page.getByLabel("SQL of version 1")).toContainText("INSERT INTO counts");
  const start = page.getByRole("button", { name: "Start" });
  await expect(start).toBeDisabled();
  await start.focus();
  await expect(page.getByRole("tooltip")).toContainText("operator role");

  expectedFailures.push(/\/api\//);
  await page.getByRole("button", { name: "vera" }).click();
  await page.getByRole("menuitem", { name: "Sign out" }).click();
  await expect(page.getByRole("heading", { name: "Sign in" })).toBeVisible();
  expect(await page.context().cookies()).toEqual([]);
  await signIn("shop");
  await expect(page.getByRole("alert", { name: "Access denied" })).toBeVisible();
  await page.getByRole("navigation").getByRole("link", { name: "Applications" }).click();
  await expect(page.getByRole("table").getByRole("link")).toHaveText(["shop-orders"]);
  await expect(page.getByRole("button", { name: "Deploy" })).toBeEnabled();

  await page.context().clearCookies();
  await expect(page.getByRole("heading", { name: "Sign in" })).toBeVisible();
});

test(
  "shows the cluster, and marks it as stale while Weir is unreachable",
  { tag: "@long" },
  async ({ page, weir, expectedFailures }) => {
    const taskManagers = async () => (await weir.rpc("JobService/GetCluster")).taskManagers ?? [];
    await expect.poll(taskManagers, POLL).not.toEqual([]);
    await page.goto("/ui/cluster");
    await expect(page.getByRole("table", { name: "Job managers" })).toContainText(/ActiveLeader1[\d.]+ [MG]iB/);
    const table = page.getByRole("table", { name: "Task managers" });
    await expect(table).toContainText(/127\.0\.0\.1:\d+.*Active0 of 8–[\d.]+ [MG]iB/);

    expectedFailures.push(/\/api\//, /favicon/);
    await page.context().setOffline(true);
    const banner = page.getByText(/This page shows data from \d\d:\d\d:\d\d\. Cannot reach Weir/);
    await expect(banner).toBeVisible();
    await expect(table).toContainText("0 of 8");
    await page.getByRole("link", { name: "Applications" }).click();
    await expect(page.getByRole("alert", { name: "Cannot load this data" })).toBeVisible();
    await page.context().setOffline(false);
    await expect(page.getByText("No applications yet")).toBeVisible();
    await expect(banner).toBeHidden();
  },
);

test("works with the keyboard alone", { tag: "@long" }, async ({ page, weir }) => {
  await weir.deploy("keys", countingScript("keys"), {}, { noStart: true });
  await page.goto("/ui/applications/keys");
  await expect(page.getByRole("tab", { name: "Overview" })).toBeVisible();
  await page.keyboard.press("Tab");
  await expect(page.getByRole("link", { name: "Skip to content" })).toBeFocused();
  for (const key of ["Enter", "Tab", "Tab"]) await page.keyboard.press(key);
  const start = page.getByRole("button", { name: "Start" });
  await expect(start).toBeFocused();
  await page.keyboard.press("Enter");
  await expect(page.getByRole("dialog").locator(":focus")).toHaveCount(1);
  await page.keyboard.press("Escape");
  await expect(start).toBeFocused();

  await page.getByRole("tab", { name: "Overview" }).focus();
  await page.keyboard.press("ArrowRight");
  await expect(page).toHaveURL("/ui/applications/keys/autoscaling");
  await page.goBack();
  await expect(page.getByRole("tab", { name: "Overview", selected: true })).toBeVisible();
});

test("follows the system's theme, and remembers another choice", { tag: "@long" }, async ({ page }) => {
  await page.emulateMedia({ colorScheme: "dark" });
  await page.goto("/ui/applications");
  await expect(page.locator("html")).toHaveCSS("color-scheme", "dark");
  await page.getByRole("button", { name: "Use the light theme" }).click();
  await page.reload();
  await expect(page.getByRole("button", { name: "Use the dark theme" })).toBeVisible();
  await expect(page.locator("html")).toHaveCSS("color-scheme", "light");
});

test(
  "explains unknown addresses, fits a phone, and links to the licenses",
  { tag: "@long" },
  async ({ page, expectedFailures }) => {
    expectedFailures.push(/GetApplication/);
    await page.setViewportSize({ width: 390, height: 800 });
    await page.goto("/ui/applications/no.such.app");
    await expect(page.getByText("This application does not exist")).toBeVisible();
    await page.goto("/ui/no/such/page");
    await expect(page).toHaveTitle("Page not found · Weir");

    await page.getByRole("button", { name: "Navigation" }).click();
    await page.getByRole("link", { name: "Cluster" }).click();
    await expect(page.getByRole("table", { name: "Job managers" })).toBeVisible();
    expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(390);

    await page.getByRole("button", { name: "About" }).click();
    await page.getByRole("menuitem", { name: "Third-party licenses" }).click();
    await expect(page.locator("body")).toContainText(/@mantine\/core.*MIT License/s);
  },
);
