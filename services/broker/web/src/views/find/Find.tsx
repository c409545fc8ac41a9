// The results of the search box in the header. Its text can be part of a key, or a transaction id.

import { useLayoutEffect } from "preact/hooks";
import { href, hrefWith, links, redirect, useRoute } from "../../app/router";
import { Card, Page } from "../../ui/Page";
import { unquoted } from "../../ui/pasted";
import { SearchProgress } from "../../ui/SearchProgress";
import { useKeySearch } from "../partition/keySearch";
import { PartitionTable } from "../partition/PartitionTable";
import { IdMatches, useIdSearch } from "./IdMatches";

export function Find() {
  const { text = "" } = useRoute().params;
  // Quotes and blanks can be part of an id, so the broker tries it with and without them.
  if (text.trim()) return <Results text={unquoted(text)} id={text} />;
  return <Page title="Search">Type part of a key, or paste a transaction id, into the box at the top.</Page>;
}

function Results({ text, id }: { text: string; id: string }) {
  const { open } = useRoute().params;
  const keys = useKeySearch(text);
  const ids = useIdSearch(id);

  // A whole key of one partition opens it. The first results decide, so that the view never changes while someone reads it.
  const decided = [keys, ids].every(({ calls, state }) => calls > 0 || state !== "running");
  const [only, another] = keys.rows.filter(({ name }) => name.toLowerCase() === text.toLowerCase());
  const target = only && !another && ids.rows.length === 0 ? links.partition({ ...only, partition: only.name }) : undefined;
  useLayoutEffect(() => {
    if (open && decided) redirect(target ?? hrefWith({ open: "" }));
  }, [open, decided, target]);

  return (
    <Page
      title={`Search for “${text}”`}
      note={
        <>
          You can also <a href={href("messages", { contains: text })}>search the payloads</a> for it, or{" "}
          <a href={href("traces", { name: text })}>look for traces</a> with that name.
        </>
      }
    >
      <IdMatches search={ids} />
      <Card title="Partitions with this in their key" note="Letter case does not matter.">
        <SearchProgress search={keys} noun="partition" />
        <PartitionTable partitions={keys.rows} empty={null} />
      </Card>
    </Page>
  );
}
