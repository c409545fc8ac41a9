import { useEffect } from "preact/hooks";
import type { Schema } from "../../api/client";
import { useRoute, type Route } from "../../app/router";
import { useAllowed } from "../../app/session";
import { counted } from "../../ui/format";
import { LeaveWarning } from "../../ui/LeaveWarning";
import { Card } from "../../ui/Page";
import { inactive, sections, type Option } from "./catalog";
import { changes, inEffect, inWords, problem } from "./changes";
import { useDraft } from "./draft";
import { SaveOptions } from "./SaveOptions";

export function Options({ detail }: { detail: Schema<"QueueDetail"> }) {
  const [draft, setDraft] = useDraft(detail.id);
  const editable = useAllowed("read-write");
  const { section } = useRoute().params;
  useEffect(() => document.getElementById(`options-${section}`)?.scrollIntoView(), [section]);

  const value = (key: Option["key"]) => draft[key] ?? inEffect(detail.options, key);
  const changed = changes(detail.options, draft);
  const invalid = changed.filter(({ option, to }) => problem(option, to));
  const keepsDraft = ({ view, params }: Route) => view === "queue" && params.queue === detail.name && params.tab === "options";
  return (
    <>
      {sections.map(({ id, title, note, options }) => (
        <div key={id} id={`options-${id}`}>
          <Card title={title} note={note}>
            <div>
              {options.map((option) => (
                <OptionRow
                  key={option.key}
                  option={option}
                  value={value(option.key)}
                  changed={changed.some((change) => change.option === option)}
                  warning={inactive(option, value)}
                  onInput={editable ? (text) => setDraft((last) => ({ ...last, [option.key]: text })) : undefined}
                />
              ))}
            </div>
          </Card>
        </div>
      ))}
      {changed.length > 0 && (
        <LeaveWarning keepsEdits={keepsDraft}>
          You have not saved {counted(changed.length, "change")} to the options of {detail.name}.
        </LeaveWarning>
      )}
      {changed.length > 0 && (
        <div class="card title-row unsaved">
          <p role="status">
            {invalid.length > 0
              ? `Correct this first: ${invalid.map(({ option }) => option.label).join(", ")}`
              : `${counted(changed.length, "change")} not saved`}
          </p>
          <div class="row">
            <button onClick={() => setDraft({})}>Discard</button>
            {invalid.length === 0 && <SaveOptions queue={detail.name} changed={changed} onSaved={() => setDraft({})} />}
          </div>
        </div>
      )}
    </>
  );
}

interface RowProps {
  option: Option;
  value: string;
  changed: boolean;
  warning?: string | false;
  /** Absent if the user may only read. */
  onInput?: (text: string) => void;
}

function OptionRow({ option, value, changed, warning, onInput }: RowProps) {
  const id = `option-${option.key}`;
  const error = changed ? problem(option, value) : undefined;
  const words = error ? value : inWords(option, value);
  const initial = String(option.default);
  const spelled = option.unit && ![value, `${value} s`, `${value} ms`].includes(words.replaceAll(",", "")) && value !== initial;
  return (
    <div class={changed ? "option changed" : "option"}>
      <div>
        <label for={id}>{option.label}</label> <code class="muted">{option.key}</code>
        <p id={`${id}-effect`} class="muted small">
          {option.effect}
        </p>
      </div>
      <div>
        <Input id={id} option={option} value={value} invalid={error !== undefined} onInput={onInput} />
        <p id={`${id}-note`} class="small">
          {(error || warning) && <span class={`option-problem ${error ? "bad" : "warn"}`}>{error || warning}</span>}
          <span class="muted">
            {spelled && `That is ${words}. `}Default:{" "}
            {option.default === 0 && option.zero ? `0 (${option.zero})` : inWords(option, initial)}
          </span>
        </p>
      </div>
    </div>
  );
}

function Input({
  id,
  option,
  value,
  invalid,
  onInput,
}: Pick<RowProps, "option" | "value" | "onInput"> & { id: string; invalid: boolean }) {
  const common = { id, "aria-describedby": `${id}-effect ${id}-note` };
  if (typeof option.default === "boolean") {
    return (
      <input
        {...common}
        type="checkbox"
        checked={value === "true"}
        disabled={!onInput}
        onChange={(event) => onInput?.(String(event.currentTarget.checked))}
      />
    );
  }
  if (option.choices) {
    return (
      <select {...common} value={value} disabled={!onInput} onChange={(event) => onInput?.(event.currentTarget.value)}>
        {option.choices.map(([choice, text]) => (
          <option key={choice} value={choice}>
            {text}
          </option>
        ))}
      </select>
    );
  }
  return (
    <div class="row">
      <input
        {...common}
        type="text"
        value={value}
        inputMode={option.unit ? "decimal" : "text"}
        maxLength={255}
        autocomplete="off"
        readOnly={!onInput}
        aria-invalid={invalid}
        onInput={(event) => onInput?.(event.currentTarget.value)}
      />
      {option.unit && <span class="muted">{option.unit}</span>}
    </div>
  );
}
