import type { Schema } from "../../api/client";
import { count, counted } from "../../ui/format";
import { Notice } from "../../ui/Page";
import { Time } from "../../ui/Time";

interface Props {
  search: Schema<"MessageSearch">;
  found: number;
  /** The address that continues the search. */
  next?: string;
}

/** Says how much one step of a payload search covered, and offers the next step. */
export function SearchProgress({ search, found, next }: Props) {
  return (
    <Notice tone={search.complete ? "neutral" : "info"}>
      <strong>
        {found === 0 ? "No match" : found === 1 ? "1 match" : `${count(found)} matches`} in {counted(search.searched, "payload")}
      </strong>
      {search.oldest && (
        <>
          , back to <Time at={search.oldest} />
        </>
      )}
      . {search.unreadable > 0 && `${counted(search.unreadable, "payload")} could not be read. `}
      {search.complete ? "Nothing is left to search here. " : "Older messages were not searched yet. "}
      {search.unlisted && "Some older messages can only be searched on the timeline of their partition. "}
      {next && (
        <a class="button small" href={next}>
          Search older messages
        </a>
      )}
    </Notice>
  );
}
