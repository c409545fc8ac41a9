import { defineConfig } from "vite";

const broker = process.env.QUEEN_URL ?? "http://127.0.0.1:6632";

export default defineConfig({
  // Relative addresses keep the page working under a path prefix.
  base: "./",
  build: {
    assetsInlineLimit: 0, // the content security policy allows no data: addresses
    modulePreload: { polyfill: false },
    license: { fileName: "NOTICE.txt" },
  },
  server: { proxy: Object.fromEntries(["/api", "/auth", "/streams", "/health", "/internal"].map((path) => [path, broker])) },
});
