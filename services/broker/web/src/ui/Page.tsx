// The parts from which a view is laid out.

import type { ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";
import { hrefWith, useRoute } from "../app/router";

export type Tone = "good" | "warn" | "bad" | "info" | "neutral";

interface Titled {
  /** Buttons and links beside the title. */
  actions?: ComponentChildren;
  /** A sentence below the title. */
  note?: ComponentChildren;
  children?: ComponentChildren;
}

/** `above` holds links to the objects that contain this one. */
export function Page({ title, above, note, actions, children }: Titled & { title: string; above?: ComponentChildren }) {
  useEffect(() => {
    document.title = `${title} · Queen`;
  }, [title]);
  useEffect(() => scrollTo(0, 0), []);
  return (
    <div class="stack">
      <div class="title-row">
        <div>
          {above && <div class="muted small">{above}</div>}
          <h1>{title}</h1>
          {note && <p class="muted">{note}</p>}
        </div>
        {actions && <div class="row">{actions}</div>}
      </div>
      {children}
    </div>
  );
}

export function Card({ title, note, actions, children }: Titled & { title?: string }) {
  return (
    <section class="card stack" aria-label={title}>
      {title && (
        <div class="title-row">
          <div>
            <h2>{title}</h2>
            {note && <p class="muted small">{note}</p>}
          </div>
          {actions && <div class="row">{actions}</div>}
        </div>
      )}
      {children}
    </section>
  );
}

/** Places cards side by side where there is room. */
export function Columns({ children }: { children: ComponentChildren }) {
  return <div class="columns">{children}</div>;
}

export function Stats({ children }: { children: ComponentChildren }) {
  return <dl class="stats">{children}</dl>;
}

/** One figure in Stats. `note` says its window or its age. */
export function Stat({
  label,
  note,
  tone,
  children,
}: {
  label: string;
  note?: ComponentChildren;
  tone?: Tone;
  children: ComponentChildren;
}) {
  return (
    <div class="card">
      <dt class="muted small">{label}</dt>
      <dd class={`stat-value ${tone ?? ""}`}>{children}</dd>
      {note && <dd class="muted small">{note}</dd>}
    </div>
  );
}

/** Names and values, one pair on each line. */
export function Facts({ of }: { of: Record<string, ComponentChildren> }) {
  return (
    <dl class="facts">
      {Object.entries(of).map(([name, value]) => (
        <div key={name}>
          <dt class="muted">{name}</dt>
          <dd>{value ?? "–"}</dd>
        </div>
      ))}
    </dl>
  );
}

export function Badge({ tone, children }: { tone: Tone; children: ComponentChildren }) {
  return <span class={`badge ${tone}`}>{children}</span>;
}

export function Notice({ tone, children }: { tone: Tone; children: ComponentChildren }) {
  return (
    <div class={`notice ${tone}`} role={tone === "bad" ? "alert" : "status"}>
      {children}
    </div>
  );
}

/** Links that set one parameter of the address, and return to the first page. The first option is the default. */
export function Tabs({ label, param, options }: { label: string; param: string; options: [value: string, text: string][] }) {
  const current = useRoute().params[param] ?? options[0]?.[0];
  return (
    <nav class="tabs" aria-label={label}>
      {options.map(([value, text]) => (
        <a key={value} href={hrefWith({ [param]: value, after: "" })} aria-current={value === current ? "true" : undefined}>
          {text}
        </a>
      ))}
      <UnknownChoice param={param} options={options} />
    </nav>
  );
}

/** Reports a parameter of the address that is none of its options. */
export function UnknownChoice({ param, options }: { param: string; options: [value: string, text: string][] }) {
  const given = useRoute().params[param];
  if (!given || options.some(([value]) => value === given)) return null;
  const allowed = options.map(([value]) => value).filter(Boolean);
  return (
    <Notice tone="warn">
      “{param}={given}” in the address is ignored. It can be {allowed.join(", ")}.
    </Notice>
  );
}
