import { useQuery } from "../../app/query";
import { Loaded } from "../../ui/Loaded";
import { Card, Facts, Page } from "../../ui/Page";
import { sections } from "../queues/catalog";
import { changes, inWords } from "../queues/changes";
import { useDraft } from "../queues/draft";
import { OptionEditor } from "../queues/OptionEditor";
import { RemoveDefaults, SaveDefaults } from "./actions";
import { asDraft, readDefaults, recommended, savedDefaults, type QueueDefaults } from "./settings";

const sources: Record<QueueDefaults["source"], { title: string; note: string }> = {
  none: {
    title: "No defaults are set",
    note: "New queues retry without a delay, so a short outage can fail many messages, and they never delete a message.",
  },
  tenant: { title: "Your defaults", note: "They overlay the installation's. All other options have their built-in values." },
  installation: {
    title: "The installation's defaults",
    note: "They come from the brokers' QUEEN_QUEUE_DEFAULTS, and apply to the options that you do not set.",
  },
};

export function Defaults() {
  const defaults = useQuery(readDefaults, [], 15);
  return (
    <Page title="Queue defaults" note="The options of every queue that is created from now on, also by its first push or pop.">
      <Loaded query={defaults}>{(loaded) => <Editor defaults={loaded} />}</Loaded>
    </Page>
  );
}

function Editor({ defaults }: { defaults: QueueDefaults }) {
  const [draft, setDraft] = useDraft("defaults");
  const saved = savedDefaults(defaults);
  const texts = asDraft(defaults);
  const set = sections.flatMap(({ options }) => options).filter(({ key }) => key in texts);
  const missing = changes(saved, recommended);
  const keepOtherEdits = () => setDraft(Object.fromEntries(Object.entries(draft).filter(([key]) => !(key in recommended))));
  return (
    <>
      <Card
        {...sources[defaults.source]}
        actions={
          <>
            {missing.length > 0 && (
              <SaveDefaults label="Use the recommended set" defaults={defaults} changed={missing} onSaved={keepOtherEdits} />
            )}
            {defaults.source === "tenant" && <RemoveDefaults />}
          </>
        }
      >
        {set.length > 0 && (
          <Facts of={Object.fromEntries(set.map((option) => [option.label, inWords(option, saved(option.key))]))} />
        )}
        <p class="muted small">
          {missing.length > 0 ? "The recommended set" : "These include the recommended set, which"} gives up a message whose lease
          keeps expiring, and deletes consumed messages after a week.
        </p>
      </Card>
      <OptionEditor
        subject="the defaults for new queues"
        saved={saved}
        draft={draft}
        setDraft={setDraft}
        reference={{ name: "Built in", value: (option) => String(option.default) }}
        keepsDraft={({ view }) => view === "defaults"}
        save={(changed) => (
          <SaveDefaults label="Save changes" defaults={defaults} changed={changed} onSaved={() => setDraft({})} />
        )}
      />
    </>
  );
}
