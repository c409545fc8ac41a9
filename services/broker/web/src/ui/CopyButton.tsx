import { useState } from "preact/hooks";

export function CopyButton({ text }: { text: () => string }) {
  const [label, setLabel] = useState("Copy");
  // Browsers offer the clipboard only over HTTPS and on localhost.
  if (!isSecureContext) return null;
  const copy = () =>
    void navigator.clipboard.writeText(text()).then(
      () => setLabel("Copied"),
      () => setLabel("Not allowed"),
    );
  return (
    <button type="button" class="small" onClick={copy} onBlur={() => setLabel("Copy")}>
      {label}
    </button>
  );
}
