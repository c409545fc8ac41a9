export function Ephemeral() {
  return null;
}
