import type { ComponentType } from "react";
import { createBrowserRouter, Navigate } from "react-router";
import { ApplicationsPage } from "./applications/ApplicationsPage";
import { Loading } from "./components/states";
import { CrashPage, NotFoundPage } from "./shell/errorPages";
import { Shell } from "./shell/Shell";

/** Loads a page's code when the page is first opened. */
function lazy(load: () => Promise<{ default: ComponentType }>) {
  return async () => ({ Component: (await load()).default });
}

const pages = [
  { index: true, element: <Navigate to="/applications" replace /> },
  { path: "applications", Component: ApplicationsPage },
  { path: "applications/:name/:tab?", lazy: lazy(() => import("./applications/ApplicationPage")) },
  { path: "deploy", lazy: lazy(() => import("./applications/deploy/DeployPage")) },
  { path: "jobs", lazy: lazy(() => import("./jobs/JobsPage")) },
  { path: "jobs/:jobId/:tab?", lazy: lazy(() => import("./jobs/JobPage")) },
  { path: "sql", lazy: lazy(() => import("./sql/SqlPage")) },
  { path: "cluster", lazy: lazy(() => import("./cluster/ClusterPage")) },
  { path: "*", Component: NotFoundPage },
];

export const router = createBrowserRouter(
  [
    {
      Component: Shell,
      ErrorBoundary: CrashPage,
      HydrateFallback: Loading,
      children: [{ ErrorBoundary: CrashPage, children: pages }],
    },
  ],
  { basename: "/ui" },
);
