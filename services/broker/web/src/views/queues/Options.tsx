import type { Schema } from "../../api/client";
import { useQuery } from "../../app/query";
import { href } from "../../app/router";
import { useAllowed } from "../../app/session";
import { counted } from "../../ui/format";
import { Loaded } from "../../ui/Loaded";
import { asDraft, readDefaults } from "../defaults/settings";
import { activeRules } from "../retention/rules";
import { EndEncryption } from "./actions";
import { changes, inEffect, type Saved } from "./changes";
import { useDraft } from "./draft";
import { OptionEditor } from "./OptionEditor";
import { SaveOptions } from "./SaveOptions";

export function Options({ detail }: { detail: Schema<"QueueDetail"> }) {
  const [draft, setDraft] = useDraft(detail.id);
  const editable = useAllowed("read-write");
  const query = useQuery(readDefaults, []);
  const defaults = query.data;
  const saved: Saved = (key) => inEffect(detail.options, key);
  const wanted = defaults ? asDraft(defaults) : {};
  const encrypts = detail.options.encryptionEnabled;
  if (encrypts) delete wanted.encryptionEnabled; // saving options never ends it
  if (activeRules(detail.options).length > 0) {
    // The defaults do not replace a queue's own retention.
    delete wanted.retentionEnabled;
    delete wanted.retentionSeconds;
    delete wanted.completedRetentionSeconds;
    delete wanted.maxWaitTimeSeconds;
  } else if (wanted.retentionEnabled === "true") {
    // Nor do they revive an age that has had no effect.
    wanted.retentionSeconds ??= "0";
    wanted.completedRetentionSeconds ??= "0";
  }
  const differences = changes((key) => draft[key] ?? saved(key), wanted).length;
  return (
    <>
      {query.error && !defaults && <Loaded query={query}>{() => null}</Loaded>}
      {differences > 0 && (
        <div class="notice neutral title-row">
          <p>
            This queue differs from the <a href={href("defaults")}>defaults for new queues</a> in {counted(differences, "option")}
            .
          </p>
          {editable && <button onClick={() => setDraft({ ...draft, ...wanted })}>Fill in the defaults</button>}
        </div>
      )}
      <OptionEditor
        subject={`the options of ${detail.name}`}
        saved={saved}
        draft={draft}
        setDraft={setDraft}
        reference={defaults && { name: "Default", value: ({ key }) => inEffect(defaults.effective, key) }}
        keepsDraft={({ view, params }) => view === "queue" && params.queue === detail.name && params.tab === "options"}
        fixed={{ encryptionEnabled: encrypts && <EndEncryption queue={detail.name} /> }}
        save={(changed) => <SaveOptions shown={detail} changed={changed} onSaved={() => setDraft({})} />}
      />
    </>
  );
}
