// The search in the payloads and headers of one partition.

import { api } from "../../api/client";
import { go, hrefWith, useRoute } from "../../app/router";
import { matchesPerRun, useSearch } from "../../app/search";
import { SearchProgress } from "../../ui/SearchProgress";
import { offsetParam } from "./address";
import { Entries } from "./Entries";
import type { Detail } from "./Summary";

export function TimelineSearch() {
  const { contains = "", header = "" } = useRoute().params;
  return (
    <form
      class="row"
      onSubmit={(event) => {
        event.preventDefault();
        const typed = [...event.currentTarget.querySelectorAll("input")].map(({ value }) => value.trim());
        go(hrefWith({ contains: typed[0], header: typed[1], start: "", offset: "" }));
      }}
    >
      <input
        key={`contains=${contains}`}
        type="search"
        aria-label="Search the payloads"
        placeholder="Search the payloads"
        defaultValue={contains}
      />
      <input
        key={`header=${header}`}
        type="search"
        aria-label="Filter by header"
        placeholder="Header: name=value"
        defaultValue={header}
      />
      <button>Search</button>
    </form>
  );
}

export function TimelineMatches({ detail }: { detail: Detail }) {
  const { contains, header } = useRoute().params;
  const query = { queue: detail.queue, partition: detail.name, ordered: detail.ordered, contains, header, limit: matchesPerRun };
  const search = useSearch(
    async (after) => {
      const page = await api.get("/api/v1/partitions/messages", { query: { ...query, start: offsetParam(after) }, exact: true });
      const { messages, firstOffset, lastOffset, nextStart } = page;
      const progress = nextStart === null ? 1 : (lastOffset - nextStart) / (lastOffset - (firstOffset ?? 0) + 1);
      return { rows: messages, next: nextStart?.toString(), search: page.search && { ...page.search, progress } };
    },
    ({ offset }) => offset,
    [query],
  );
  return (
    <>
      <SearchProgress search={search} noun="message" />
      <Entries messages={search.rows} detail={detail} />
    </>
  );
}
