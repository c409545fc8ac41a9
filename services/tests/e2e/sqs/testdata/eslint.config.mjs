// The dashboard's rules need the types of all imports, which only the test installs.
import { createRequire } from "node:module";

const fromDashboard = createRequire(import.meta.resolve("../../../../broker/web/package.json"));

export default [
  fromDashboard("@eslint/js").configs.recommended,
  { languageOptions: { globals: { AbortController: "readonly" } } },
];
