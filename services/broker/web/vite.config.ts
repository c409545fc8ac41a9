import { defineConfig } from "vite";

const broker = process.env.QUEEN_URL ?? "http://127.0.0.1:6632";

export default defineConfig({
  // Relative addresses keep the page working under a path prefix.
  base: "./",
  // The content security policy allows no data: addresses.
  build: { assetsInlineLimit: 0, modulePreload: { polyfill: false } },
  server: { proxy: Object.fromEntries(["/api", "/auth", "/streams", "/health", "/internal"].map((path) => [path, broker])) },
});
