export function percent(value: number | null | undefined): string {
  return value == null ? "–" : `${value.toFixed(1)} %`;
}
