// Links to the objects that appear in many views.

import { links, type Log } from "../app/router";
import { groupName } from "./format";

export function QueueLink({ queue }: { queue: string }) {
  return <a href={links.queue(queue)}>{queue || "(empty name)"}</a>;
}

export function GroupLink({ group, queue }: { group: string; queue?: string }) {
  return <a href={links.group(group, queue)}>{groupName(group)}</a>;
}

export function PartitionLink(log: Log) {
  return (
    <>
      <a href={links.partition(log)}>{log.partition || "(empty name)"}</a>
      {log.ordered === false && <span class="muted small unordered-mark"> (unordered)</span>}
    </>
  );
}
