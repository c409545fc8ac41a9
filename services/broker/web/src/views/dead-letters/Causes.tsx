import type { Schema } from "../../api/client";
import { hrefWith } from "../../app/router";
import { count, counted, groupName } from "../../ui/format";
import { Card } from "../../ui/Page";
import { Table } from "../../ui/Table";
import { Time } from "../../ui/Time";
import { DeleteMatches, RedriveMatches } from "./actions";
import type { Filter } from "./selection";

type Summary = Schema<"DeadLetterSummary">;

export function CauseText({ text }: { text: string }) {
  return <>{text || "(no error text)"}</>;
}

export function Causes({ summary, filter, outdated }: { summary: Summary; filter: Filter; outdated: boolean }) {
  const { total, examined, causes, causeCount } = summary;
  const notes = [
    "Errors that differ only in ids, dates and numbers are one cause.",
    examined < total && `The counts cover the newest ${count(examined)}.`,
    causes.length < causeCount && `The ${causes.length} most frequent causes are listed.`,
  ];
  const actions = ({ queue, cause, text, newest }: Summary["causes"][number]) => {
    const selection = { queue, filter: { ...filter, cause }, newest };
    const subject = <CauseText text={text} />;
    return (
      <div class="row">
        <RedriveMatches label="Redrive" small selection={selection} cause={subject} />
        <DeleteMatches label="Delete" small selection={selection} cause={subject} />
      </div>
    );
  };
  return (
    <Card
      title={`${counted(total, "dead letter")} with ${counted(causeCount, "cause")}`}
      note={notes.filter(Boolean).join(" ")}
      actions={
        filter.cause && (
          <a class="button" href={hrefWith({ cause: "", after: "" })}>
            Show all causes
          </a>
        )
      }
    >
      <Table
        label="Causes"
        rows={causes}
        rowKey={(row) => row.cause}
        columns={[
          {
            title: "Cause",
            wrap: true,
            cell: (row) => (
              <a href={hrefWith({ cause: row.cause, after: "" })} title={row.example ?? undefined}>
                <CauseText text={row.text} />
              </a>
            ),
          },
          { title: "Count", width: 5.5, number: true, cell: (row) => count(row.count) },
          { title: "Groups", width: 8, cell: (row) => row.groups.map(groupName).join(", ") },
          { title: "First", width: 9.5, cell: (row) => <Time at={row.oldest} relative /> },
          { title: "Last", width: 9.5, cell: (row) => <Time at={row.newest} relative /> },
          { title: "Actions", width: 10.5, cell: (row) => !outdated && actions(row) },
        ]}
        empty={null}
      />
    </Card>
  );
}
