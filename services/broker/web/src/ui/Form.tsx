import type { ComponentChildren } from "preact";
import { useId } from "preact/hooks";
import { keepsDigits, parseExact } from "../api/json";
import { go, hrefWith, useRoute } from "../app/router";
import { UnknownChoice } from "./Page";

/** Labels one input. */
export function Field({ label, help, children }: { label: string; help?: ComponentChildren; children: ComponentChildren }) {
  return (
    <div class="field">
      <label>
        <span>{label}</span>
        {children}
      </label>
      {help && <p class="muted small">{help}</p>}
    </div>
  );
}

interface ChoiceProps {
  name: string;
  /** Makes it a radio button instead of a checkbox. */
  value?: string;
  label: string;
  selected?: boolean;
  help?: ComponentChildren;
}

/** A checkbox or a radio button, with what it means below it. */
export function Choice({ name, value, label, selected, help }: ChoiceProps) {
  const id = useId();
  return (
    <div class="choice">
      <label>
        <input
          type={value ? "radio" : "checkbox"}
          name={name}
          value={value ?? "on"}
          defaultChecked={selected}
          aria-describedby={help ? id : undefined}
        />
        {label}
      </label>
      {help && (
        <p id={id} class="muted small">
          {help}
        </p>
      )}
    </div>
  );
}

/** Places fields side by side where there is room. */
export function FieldRow({ children }: { children: ComponentChildren }) {
  return <div class="field-row">{children}</div>;
}

/** Parses the JSON in an input. `subject` begins the error, such as "The payload is". */
export function parseField(subject: string, text = ""): unknown {
  if (!keepsDigits && /(^|[:,[\s-])\d{16}/.test(text))
    throw new Error(`${subject} not sent, because this browser would round a number in it.`);
  try {
    return parseExact(text);
  } catch (error) {
    throw new Error(`${subject} not JSON. ${error instanceof Error ? error.message : ""}`);
  }
}

export interface Filter {
  /** The parameter of the address. */
  name: string;
  label: string;
  placeholder?: string;
  /** Makes it a choice. The first option is the default, and has the value "". */
  options?: [value: string, text: string][];
}

/** An input hides the property of its form that has the same name, such as `contains`. */
function inputName(param: string): string {
  return `filter-${param}`;
}

/** A form whose values are parameters of the address. Applying it returns to the first page. */
export function Filters({ filters }: { filters: Filter[] }) {
  const { params } = useRoute();
  const apply = (form: HTMLFormElement | null) => {
    const data = new FormData(form ?? undefined);
    go(
      hrefWith({
        ...Object.fromEntries(filters.map(({ name }) => [name, (data.get(inputName(name)) as string).trim()])),
        after: "",
      }),
    );
  };
  return (
    <form
      class="filters"
      onSubmit={(event) => {
        event.preventDefault();
        apply(event.currentTarget);
      }}
    >
      {filters.map(({ name, label, placeholder, options }) => (
        // The key resets the input when the address changes, and a refresh leaves what is being typed.
        <Field key={`${name}=${params[name]}`} label={label}>
          {options ? (
            <select name={inputName(name)} onChange={(event) => apply(event.currentTarget.form)}>
              {options.map(([value, text]) => (
                <option key={value} value={value} selected={value === (params[name] ?? "")}>
                  {text}
                </option>
              ))}
            </select>
          ) : (
            <input name={inputName(name)} defaultValue={params[name] ?? ""} placeholder={placeholder} autocomplete="off" />
          )}
        </Field>
      ))}
      <button>Apply</button>
      {filters.map(({ name, options }) => options && <UnknownChoice key={name} param={name} options={options} />)}
    </form>
  );
}
