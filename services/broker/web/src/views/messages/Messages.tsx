import { api } from "../../api/client";
import { useQuery } from "../../app/query";
import { href, hrefWith, links, useRoute, type Route } from "../../app/router";
import { matchesPerRun, useSearch } from "../../app/search";
import { Empty } from "../../ui/Empty";
import { Filters } from "../../ui/Form";
import { instant } from "../../ui/format";
import { Loaded } from "../../ui/Loaded";
import { Card, Page } from "../../ui/Page";
import { SearchProgress } from "../../ui/SearchProgress";
import { Pager } from "../../ui/Table";
import { UnknownQueue } from "../queues/UnknownQueue";
import { messageKey, MessageTable } from "./MessageTable";
import { PayloadSwitch } from "./Payload";
import { statuses, statusNames } from "./status";

/** The filters that the list and the search have in common. */
function filterOf({ queue, partition, status, from, to }: Route["params"]) {
  return { queue, partition, status: statusNames.find((name) => name === status), from: instant(from), to: instant(to) };
}

export function Messages() {
  const { contains, header, transactionId, from, to } = useRoute().params;
  const searching = Boolean(contains || header || transactionId);
  const range = `from ${from ?? (searching ? "the oldest stored message" : "an hour ago")} to ${to ?? "now"}`;
  return (
    <Page
      title="Messages"
      note={`${searching ? `Searches ${range}` : `Pushed ${range}, newest first`}. Looking at a message does not consume it.`}
      actions={<PayloadSwitch />}
    >
      <Filters
        filters={[
          { name: "contains", label: "Payload contains" },
          { name: "header", label: "Header", placeholder: "name=value" },
          { name: "transactionId", label: "Transaction id" },
          { name: "queue", label: "Queue", placeholder: "All queues" },
          { name: "partition", label: "Partition", placeholder: "All partitions" },
          {
            name: "status",
            label: "Status",
            options: [["", "Any"], ...statusNames.map((name): [string, string] => [name, statuses[name].text])],
          },
          { name: "from", label: "From", placeholder: searching ? "Any time" : "1h ago" },
          { name: "to", label: "To", placeholder: "now, or a date" },
        ]}
      />
      <Card>{searching ? <Matches /> : <Newest range={range} />}</Card>
    </Page>
  );
}

/** Part of a key is enough in the other searches, so an empty list here could be taken for a customer without messages. */
function WholeKeyHint() {
  const { queue, partition } = useRoute().params;
  if (!partition) return null;
  return (
    <p>
      The filter “Partition” needs the whole key, and letter case matters.{" "}
      <a href={href("search", { queue, name: partition })}>Find keys that contain “{partition}”</a>.
    </p>
  );
}

function Matches() {
  const { params } = useRoute();
  const { queue, contains, header, transactionId } = params;
  const query = { ...filterOf(params), contains, header, transactionId, limit: matchesPerRun };
  const search = useSearch(
    async (after) => {
      const page = await api.get("/api/v1/messages/search", { query: { ...query, after }, exact: true });
      return { ...page, rows: page.messages };
    },
    messageKey,
    [query],
  );
  const complete = search.state === "complete";
  return (
    <>
      <SearchProgress search={search} noun="message" />
      {!complete && search.rows.length > 0 && (
        <p class="muted small">The search takes one partition after another, so it may still find newer messages.</p>
      )}
      <MessageTable messages={search.rows} empty={complete && queue && <UnknownQueue queue={queue} />} />
      {complete && search.rows.length === 0 && <WholeKeyHint />}
    </>
  );
}

function Newest({ range }: { range: string }) {
  const { params } = useRoute();
  const { queue, partition, from, after } = params;
  const query = { ...filterOf(params), after, limit: 50 };
  const page = useQuery(() => api.get("/api/v1/messages", { query, exact: true }), [query]);
  const wider = !from && (
    <>
      <a href={hrefWith({ from: "30d ago", after: "" })}>Look at the last 30 days</a>.{" "}
    </>
  );
  const timeline = queue && partition ? links.partition({ queue, partition }) : href("search", { queue, name: partition });
  const empty = (
    <Empty>
      No {after && "more "}messages {range} match. {wider}
      This list omits messages older than their queue's dedup window, but a search and the{" "}
      <a href={timeline}>timeline of a partition</a> cover all that are stored.
    </Empty>
  );
  return (
    <Loaded query={page}>
      {({ messages, next }) => (
        <>
          {!next && !after && messages.length === 0 && <WholeKeyHint />}
          <MessageTable messages={messages} empty={!next && empty} />
          <Pager next={next} />
        </>
      )}
    </Loaded>
  );
}
