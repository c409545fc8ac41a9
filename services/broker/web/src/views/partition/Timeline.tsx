// Loads and pages the messages of a partition.

import { useState } from "preact/hooks";
import { api, type Schema } from "../../api/client";
import { reloadAll } from "../../app/clock";
import { useQuery } from "../../app/query";
import { go, hrefWith, useRoute } from "../../app/router";
import { Empty } from "../../ui/Empty";
import { counted } from "../../ui/format";
import { Loaded } from "../../ui/Loaded";
import { Card } from "../../ui/Page";
import { failedOffset } from "../groups/state";
import { PayloadSwitch } from "../messages/Payload";
import { offsetParam } from "./address";
import { Entries } from "./Entries";
import { worstFirst, type Detail } from "./Summary";
import { TimelineMatches, TimelineSearch } from "./TimelineSearch";

type MessagePage = Schema<"PartitionMessagePage">;

const pageSize = 25;

/** A failed message with a longer backlog would be off the screen, so the first page leaves out most of that backlog. */
const longBacklog = 6;
const newestShown = 2;

async function load(detail: Detail, start?: number, failed?: number): Promise<MessagePage> {
  const { queue, name: partition, ordered, firstOffset, lastOffset } = detail;
  const list = (limit: number, from?: number) =>
    api.get("/api/v1/partitions/messages", { query: { queue, partition, ordered, start: from, limit }, exact: true });
  if (start !== undefined || failed === undefined || failed < firstOffset || lastOffset - failed < longBacklog) {
    return list(pageSize, start);
  }
  const [newest, around] = await Promise.all([list(newestShown), list(pageSize - newestShown, failed + 1)]);
  if (around.messages.length === 0) return list(pageSize);
  return { ...newest, messages: [...newest.messages, ...around.messages], nextStart: around.nextStart };
}

export function Timeline({ detail }: { detail: Detail }) {
  const { contains, header } = useRoute().params;
  return (
    <Card
      title="Timeline"
      note={`${counted(detail.messages, "stored message")}, newest first.`}
      actions={
        <>
          <TimelineSearch />
          <PayloadSwitch />
        </>
      }
    >
      {contains || header ? <TimelineMatches detail={detail} /> : <Pages detail={detail} />}
    </Card>
  );
}

function Pages({ detail }: { detail: Detail }) {
  const start = offsetParam(useRoute().params.start);
  // It is chosen once, so that the same messages stay in view after a retry or a skip.
  const [failed] = useState(() =>
    worstFirst(detail.groups)
      .map(failedOffset)
      .find((offset) => offset !== null),
  );
  const page = useQuery(() => load(detail, start, failed), [start]);
  const arrived = detail.lastOffset - (page.data?.lastOffset ?? detail.lastOffset);
  return (
    <Loaded query={page}>
      {(data) => {
        const older = data.nextStart === null ? undefined : hrefWith({ start: data.nextStart, offset: "" });
        const paged = start !== undefined && start < data.lastOffset;
        return (
          <>
            {arrived > 0 && (
              <button onClick={() => (start === undefined ? reloadAll() : go(hrefWith({ start: "", offset: "" })))}>
                Load {counted(arrived, "new message")}
              </button>
            )}
            {data.messages.length === 0 && <NoMessages page={data} />}
            <Entries messages={data.messages} page={data} detail={detail} />
            {(paged || older) && (
              <div class="row pager" onClick={showTopOfCard}>
                {paged && (
                  <a class="button" href={hrefWith({ start: "", offset: "" })}>
                    Newest messages
                  </a>
                )}
                {older && (
                  <a class="button" href={older}>
                    Older messages
                  </a>
                )}
              </div>
            )}
          </>
        );
      }}
    </Loaded>
  );
}

/** The links to other pages lie below the list, and the next page is read from its top. */
function showTopOfCard({ target }: Event): void {
  if (target instanceof HTMLAnchorElement) target.closest("section")?.scrollIntoView();
}

function NoMessages({ page }: { page: MessagePage }) {
  if (page.firstOffset !== null)
    return <Empty>The oldest stored message is #{page.firstOffset}. Earlier ones were deleted.</Empty>;
  return (
    <Empty>
      {page.lastOffset < 0 ? "Nothing was pushed to this key yet." : "All its messages were erased, or deleted by retention."}
    </Empty>
  );
}
