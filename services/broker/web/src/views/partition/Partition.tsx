export function Partition() {
  return null;
}
