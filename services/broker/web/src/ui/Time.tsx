import { duration, localTime } from "./format";

/** A time in the browser's zone or, with `relative`, as its distance from now. The tooltip has it in UTC. */
export function Time({ at, relative }: { at: string | null | undefined; relative?: boolean }) {
  if (!at) return <>–</>;
  const date = new Date(at);
  const age = Math.round((Date.now() - date.getTime()) / 1000);
  const distance = age === 0 ? "now" : age > 0 ? `${duration(age)} ago` : `in ${duration(-age)}`;
  return (
    <time dateTime={at} title={at}>
      {relative ? distance : localTime(date)}
    </time>
  );
}
