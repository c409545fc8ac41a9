// The theme follows the system until the user chooses one.

import { Store } from "./store";

const key = "queen.theme";
const system = matchMedia("(prefers-color-scheme: dark)");

export const darkTheme = new Store(false);

function apply(): void {
  const dark = (localStorage.getItem(key) ?? (system.matches ? "dark" : "light")) === "dark";
  document.documentElement.dataset.theme = dark ? "dark" : "light";
  darkTheme.set(dark);
}

export function toggleTheme(): void {
  localStorage.setItem(key, darkTheme.value ? "light" : "dark");
  apply();
}

system.addEventListener("change", apply);
apply();
