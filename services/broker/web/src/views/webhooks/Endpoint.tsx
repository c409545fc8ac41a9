/** A webhook's URL as text. Its query often holds a key, so it stays off the screen even for an admin. */
export function Endpoint({ url }: { url: string }) {
  return <>{url.replace(/\?.+/s, "?…")}</>;
}
