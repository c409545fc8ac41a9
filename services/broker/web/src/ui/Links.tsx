// Links to the objects that appear in many views.

import { links } from "../app/router";
import { groupName } from "./format";

export function QueueLink({ queue }: { queue: string }) {
  return <a href={links.queue(queue)}>{queue || "(empty name)"}</a>;
}

export function GroupLink({ group, queue }: { group: string; queue?: string }) {
  return <a href={links.group(group, queue)}>{groupName(group)}</a>;
}

export function PartitionLink({ queue, partition }: { queue: string; partition: string }) {
  return <a href={links.partition(queue, partition)}>{partition || "(empty name)"}</a>;
}
