// Runs before the first paint, so that a dark page does not flash white.
{
  let scheme = window.matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  try {
    const chosen = window.localStorage.getItem("mantine-color-scheme-value");
    if (chosen === "dark" || chosen === "light") scheme = chosen;
  } catch {
    // Storage is blocked, so the system's preference applies.
  }
  window.document.documentElement.dataset.mantineColorScheme = scheme;
}
