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
import { pushCommand } from "../groups/commands";
import { failedOffset } from "../groups/state";
import { PayloadSwitch } from "../messages/Payload";
import { SearchProgress } from "../messages/SearchProgress";
import { offsetParam } from "./address";
import { Entries } from "./Entries";
import { worstFirst, type Detail } from "./Summary";

type MessagePage = Schema<"PartitionMessagePage">;

const pageSize = 25;

/** A failed message with a longer backlog would be off the screen, so the first page leaves out most of that backlog. */
const longBacklog = 6;
const newestShown = 2;

async function load(detail: Detail, start?: number, contains?: string, failed?: number): Promise<MessagePage> {
  const { queue, name: partition, firstOffset, lastOffset } = detail;
  const list = (limit: number, from?: number) =>
    api.get("/api/v1/partitions/messages", { query: { queue, partition, start: from, contains, limit }, exact: true });
  if (start !== undefined || contains || failed === undefined || failed < firstOffset || lastOffset - failed < longBacklog) {
    return list(pageSize, start);
  }
  const [newest, around] = await Promise.all([list(newestShown), list(pageSize - newestShown, failed + 1)]);
  if (around.messages.length === 0) return list(pageSize);
  return { ...newest, messages: [...newest.messages, ...around.messages], nextStart: around.nextStart };
}

export function Timeline({ detail }: { detail: Detail }) {
  const { params } = useRoute();
  const start = offsetParam(params.start);
  // It is chosen once, so that the same messages stay in view after a retry or a skip.
  const [failed] = useState(() =>
    worstFirst(detail.groups)
      .map(failedOffset)
      .find((offset) => offset !== null),
  );
  const page = useQuery(() => load(detail, start, params.contains, failed), [start, params.contains]);
  const arrived = detail.lastOffset - (page.data?.lastOffset ?? detail.lastOffset);
  return (
    <Card
      title="Timeline"
      note={`${counted(detail.messages, "stored message")}, newest first.`}
      actions={
        <>
          {arrived > 0 && (
            <button onClick={() => (start === undefined ? reloadAll() : go(hrefWith({ start: "", offset: "" })))}>
              Load {counted(arrived, "new message")}
            </button>
          )}
          <PayloadSearch />
          <PayloadSwitch />
        </>
      }
    >
      <Loaded query={page}>
        {(data) => {
          const older = data.nextStart === null ? undefined : hrefWith({ start: data.nextStart, offset: "" });
          const paged = start !== undefined && start < data.lastOffset;
          return (
            <>
              {data.search && <SearchProgress search={data.search} found={data.messages.length} next={older} />}
              {data.messages.length === 0 && !data.search && <NoMessages page={data} />}
              <Entries page={data} detail={detail} />
              {(paged || older) && (
                <div class="row pager" onClick={showTopOfCard}>
                  {paged && (
                    <a class="button" href={hrefWith({ start: "", offset: "" })}>
                      Newest messages
                    </a>
                  )}
                  {older && !data.search && (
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
    </Card>
  );
}

/** The links to other pages lie below the list, and the next page is read from its top. */
function showTopOfCard({ target }: Event): void {
  if (target instanceof HTMLAnchorElement) target.closest("section")?.scrollIntoView();
}

function PayloadSearch() {
  const { contains = "" } = useRoute().params;
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault();
        go(hrefWith({ contains: event.currentTarget.querySelector("input")?.value.trim(), start: "", offset: "" }));
      }}
    >
      <input
        key={contains}
        type="search"
        aria-label="Search the payloads"
        placeholder="Search the payloads"
        defaultValue={contains}
      />
    </form>
  );
}

function NoMessages({ page }: { page: MessagePage }) {
  if (page.firstOffset !== null)
    return <Empty>The oldest stored message is #{page.firstOffset}. Earlier ones were deleted.</Empty>;
  return (
    <Empty command={pushCommand(page.queue, page.partition)}>
      {page.lastOffset < 0 ? "Nothing was pushed to this key yet." : "All its messages were erased, or deleted by retention."} To
      push one:
    </Empty>
  );
}
