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
  },
  server: {
    // The Host header is kept, because the gateway requires it to match Origin.
    proxy: { "/api": { target: gateway }, "/auth": { target: gateway } },
  },
});
