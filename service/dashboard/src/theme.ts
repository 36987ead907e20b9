import { alpha, createTheme, type CSSVariablesResolver, type MantineTheme } from "@mantine/core";

export const theme = createTheme({
  primaryShade: { light: 8, dark: 8 },
  black: "#1b1f24",
  defaultRadius: "md",
  radius: { md: "6px" },
  respectReducedMotion: true,
  cursorType: "pointer",
  fontFamily: '"Inter Variable", system-ui, sans-serif',
  fontFamilyMonospace: 'ui-monospace, SFMono-Regular, Menlo, Consolas, "Liberation Mono", monospace',
  colors: {
    dark: [
      "#dfe3e8",
      "#b9c0ca",
      "#98a1ad",
      "#6d7683",
      "#363d48",
      "#2c323b",
      "#232830",
      "#1a1e24",
      "#13161b",
      "#0d0f13",
    ],
  },
  headings: {
    fontWeight: "600",
    sizes: {
      h1: { fontSize: "1.5rem", lineHeight: "1.4" },
      h2: { fontSize: "0.9375rem", lineHeight: "1.6" },
      h3: { fontSize: "0.875rem", lineHeight: "1.6" },
    },
  },
  components: {
    Badge: { defaultProps: { variant: "light", radius: "sm", tt: "none", fz: "xs", fw: 600, lts: 0, px: 8 } },
    Modal: { defaultProps: { closeButtonProps: { "aria-label": "Close" } } },
    Table: { defaultProps: { horizontalSpacing: "md", verticalSpacing: 8, highlightOnHover: true } },
    Tooltip: {
      defaultProps: { multiline: true, maw: 360, fz: "xs", events: { hover: true, focus: true, touch: true } },
    },
  },
});

/** Mantine's own dark backgrounds for badges and alerts are too strong, and the gray one is invisible. */
function darkTints({ colors }: MantineTheme): Record<string, string> {
  const tints = Object.entries(colors).flatMap(([name, shades]): [string, string][] => [
    [`--mantine-color-${name}-light`, alpha(shades[6], 0.16)],
    [`--mantine-color-${name}-light-hover`, alpha(shades[6], 0.24)],
    [`--mantine-color-${name}-light-color`, shades[3]],
  ]);
  return Object.fromEntries(tints);
}

export const cssVariables: CSSVariablesResolver = (resolved) => ({
  variables: {},
  light: {
    // The default is too light for a contrast of 4.5:1.
    "--mantine-color-dimmed": "#5f6873",
    "--mantine-color-gray-light": "#eaedf0",
    "--page-background": "#f6f7f9",
    "--inset-background": "#eaedf0",
  },
  dark: {
    ...darkTints(resolved),
    "--page-background": "var(--mantine-color-dark-8)",
    "--inset-background": "var(--mantine-color-dark-9)",
  },
});
