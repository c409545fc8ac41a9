// Every change goes through a dialog that first says what will happen.

import type { ComponentChildren } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { ApiError } from "../api/client";
import { reloadAll } from "../app/clock";
import { useQuery } from "../app/query";
import { leave } from "../app/router";
import { useAllowed, type Access } from "../app/session";
import { Store, useStore } from "../app/store";
import { Loaded } from "./Loaded";
import { Notice } from "./Page";

/** The values of the dialog's inputs, by name. A checkbox that is off is absent. */
export type Values = Record<string, string | undefined>;

interface ActionProps {
  /** The text of the button, and of the one that confirms. */
  label: string;
  /** The text of the button that confirms, if it differs. */
  confirmLabel?: string;
  title: string;
  access: Access;
  destructive?: boolean;
  small?: boolean;
  /** Uncontrolled inputs with names. */
  fields?: ComponentChildren;
  /** Returns inputs that need a call, such as those that show what is stored. */
  loadFields?: () => Promise<ComponentChildren>;
  /** Says what the action will do, and to how many messages. It cannot be confirmed until this has succeeded for the current values. */
  describe: (values: Values) => ComponentChildren | Promise<ComponentChildren>;
  /** Makes the change and says what was done. */
  run: (values: Values) => Promise<ComponentChildren>;
  /** The address to open afterwards, if the object of this view is gone. */
  leaveTo?: string;
}

// The dialog belongs to the page and not to its button, whose row a refresh may remove.
const opened = new Store<ActionProps | undefined>(undefined);

/** A button that opens the dialog. It is hidden from users whose roles do not allow the action. */
export function Action(props: ActionProps) {
  if (!useAllowed(props.access)) return null;
  return (
    <button
      type="button"
      class={`${props.destructive ? "destructive" : ""} ${props.small ? "small" : ""}`}
      onClick={() => opened.set(props)}
    >
      {props.label}
    </button>
  );
}

export function ActionDialog() {
  const action = useStore(opened);
  useEffect(() => {
    const close = () => opened.set(undefined);
    addEventListener("hashchange", close);
    return () => {
      removeEventListener("hashchange", close);
      close();
    };
  }, []);
  return action ? <Dialog action={action} /> : null;
}

type Progress = { step: "asking" | "running" } | { step: "failed"; error: string } | { step: "done"; result: ComponentChildren };

function Dialog({ action }: { action: ActionProps }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const form = useRef<HTMLFormElement>(null);
  const [values, setValues] = useState<Values>();
  const [ready, setReady] = useState<Values>();
  const [progress, setProgress] = useState<Progress>({ step: "asking" });
  const readValues = () => setValues(Object.fromEntries(new FormData(form.current ?? undefined)) as Values);
  const loaded = useQuery(async () => ({ fields: await action.loadFields?.() }), []);
  const hasFields = !action.loadFields || loaded.data !== undefined;
  useLayoutEffect(() => dialog.current?.showModal(), []);
  useLayoutEffect(() => {
    if (hasFields) readValues();
  }, [hasFields]);

  const confirm = async () => {
    if (!values || ready !== values || progress.step === "running") return;
    setProgress({ step: "running" });
    try {
      setProgress({ step: "done", result: await action.run(values) });
    } catch (error) {
      setProgress({ step: "failed", error: error instanceof Error ? error.message : String(error) });
    }
  };
  // Some steps of a failed change may have been made too. As an effect, this runs once the description of
  // a finished change is gone, so its dry run is not repeated.
  useEffect(() => {
    if (progress.step === "failed" || (progress.step === "done" && !action.leaveTo)) reloadAll();
  }, [progress, action]);
  const closed = () => {
    opened.set(undefined);
    if (progress.step === "done" && action.leaveTo) leave(action.leaveTo);
  };
  const done = progress.step === "done";
  const running = progress.step === "running";

  return (
    <dialog ref={dialog} aria-labelledby="action-title" onClose={closed} onCancel={(event) => running && event.preventDefault()}>
      <form
        ref={form}
        class="stack"
        onInput={readValues}
        onSubmit={(event) => {
          event.preventDefault();
          void confirm();
        }}
      >
        <h2 id="action-title">{action.title}</h2>
        {done ? (
          <Notice tone="good">{progress.result}</Notice>
        ) : (
          <>
            {action.fields}
            {action.loadFields && <Loaded query={loaded}>{({ fields }) => fields}</Loaded>}
            {values && <Description action={action} values={values} onReady={setReady} />}
            {progress.step === "failed" && <Notice tone="bad">{progress.error}</Notice>}
          </>
        )}
        <div class="row dialog-buttons">
          <button
            type="button"
            key={done}
            ref={done ? focus : undefined}
            disabled={running}
            onClick={() => dialog.current?.close()}
          >
            {done ? "Close" : action.label.startsWith("Cancel") ? "Keep it" : "Cancel"}
          </button>
          {!done && (
            <button
              class={action.destructive ? "primary destructive" : "primary"}
              disabled={running || !values || ready !== values}
            >
              {running ? "Working…" : (action.confirmLabel ?? action.label)}
            </button>
          )}
        </div>
      </form>
    </dialog>
  );
}

function focus(element: HTMLElement | null): void {
  element?.focus();
}

/** A description can take a dry run, so it waits for a pause in typing. */
const typingPauseMs = 250;

function Description({ action, values, onReady }: { action: ActionProps; values: Values; onReady: (values?: Values) => void }) {
  const [settled, setSettled] = useState(values);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(values), typingPauseMs);
    return () => clearTimeout(timer);
  }, [values]);
  const description = useQuery(async () => ({ text: await action.describe(settled) }), [settled]);
  const current = settled === values && !description.outdated && !description.error;
  const { error } = description;
  const mistake = error && (!(error instanceof ApiError) || error.status === 400) && error.message;
  useEffect(() => onReady(current ? values : undefined), [current, values, onReady]);
  return (
    <div aria-live="polite">
      {mistake ? (
        <Notice tone="warn">{mistake}</Notice>
      ) : (
        <Loaded query={description}>{({ text }) => <div class="stack">{text}</div>}</Loaded>
      )}
    </div>
  );
}
