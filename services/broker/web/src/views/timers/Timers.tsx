export function Timers() {
  return null;
}
