export function SwitchBanner() {
  return null;
}
