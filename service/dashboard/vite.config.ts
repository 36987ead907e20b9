import react from "@vitejs/plugin-react";
import { defineConfig } from "vite";

const gateway = process.env.WEIR_HTTP ?? "http://127.0.0.1:8081";

export default defineConfig({
  base: "/ui/",
  plugins: [react()],
  build: {
    license: { fileName: "licenses.txt" },
    chunkSizeWarningLimit: 1000,
    reportCompressedSize: false,
    rolldownOptions: {
      // Libraries carry directives for React's compiler and server, which mean nothing in this bundle.
      onLog(level, log, print) {
        if (log.code !== "MODULE_LEVEL_DIRECTIVE" || !log.id?.includes("/node_modules/")) print(level, log);
      },
    },
  },
  server: {
    // The Host header is kept, because the gateway requires it to match Origin.
    proxy: { "/api": { target: gateway }, "/auth": { target: gateway } },
  },
});
