import { useRef } from "preact/hooks";
import type { Schema } from "../../api/client";
import { useQuery } from "../../app/query";
import { href, useRoute } from "../../app/router";
import { Empty } from "../../ui/Empty";
import { Loaded } from "../../ui/Loaded";
import { Card, Notice, Page, Tabs } from "../../ui/Page";
import { PushAction } from "../messages/PushAction";
import { QueueStaging } from "../staging/Staging";
import { DeleteQueue, PurgeQueue } from "./actions";
import { Activity } from "./Activity";
import { findQueue } from "./detail";
import { Options } from "./Options";
import "./queues.css";

const above = <a href={href("queues")}>Queues</a>;

const related = [
  ["search", "Partitions"],
  ["messages", "Messages"],
  ["dead-letters", "Dead letters"],
  ["webhooks", "Webhooks"],
  ["timers", "Timers"],
  ["schedules", "Schedules"],
  ["retention", "Retention"],
] as const;

export function Queue() {
  const { queue } = useRoute().params;
  if (queue) return <NamedQueue queue={queue} />;
  return (
    <Page title="Queue" above={above}>
      <p>
        This address names no queue. <a href={href("queues")}>Choose one from the list.</a>
      </p>
    </Page>
  );
}

function labels({ namespace, task }: Schema<"QueueDetail">): string {
  return [namespace && `Namespace ${namespace}`, task && `Task ${task}`].filter(Boolean).join(" · ");
}

function NamedQueue({ queue }: { queue: string }) {
  const { tab } = useRoute().params;
  const detail = useQuery(() => findQueue(queue), [queue], 10);
  // If a refresh finds that the queue was deleted, the editor stays, because it may hold unsaved changes.
  const lastFound = useRef(detail.data);
  if (detail.data || tab !== "options") lastFound.current = detail.data;
  const shown = lastFound.current;
  const actions = (
    <>
      <PushAction queue={queue} />
      <PurgeQueue queue={queue} />
      <DeleteQueue queue={queue} />
    </>
  );
  return (
    <Page title={queue} above={above} note={detail.data && labels(detail.data)} actions={detail.data && actions}>
      <Loaded query={detail}>
        {(found) =>
          shown ? (
            <>
              {!found && (
                <Notice tone="bad">This queue has been deleted. Its options cannot be saved until it is created again.</Notice>
              )}
              <div class="title-row queue-bar">
                <Tabs
                  label="Queue"
                  param="tab"
                  options={[
                    ["activity", "Activity"],
                    ["options", "Options"],
                  ]}
                />
                <nav class="queue-links" aria-label="In this queue">
                  {related.map(([view, text]) => (
                    <a key={view} href={href(view, { queue })}>
                      {text}
                    </a>
                  ))}
                </nav>
              </div>
              {tab === "options" ? <Options detail={shown} /> : <Activity detail={shown} />}
            </>
          ) : (
            <Card>
              <Empty>
                There is no queue with this name. <a href={href("queues", { name: queue })}>Look for similar names</a>, or press
                “Create queue” there.
              </Empty>
              <QueueStaging queue={queue} />
            </Card>
          )
        }
      </Loaded>
    </Page>
  );
}
