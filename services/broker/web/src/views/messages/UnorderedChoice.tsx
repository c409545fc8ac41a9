import type { Values } from "../../ui/Action";
import { Choice } from "../../ui/Form";

export function UnorderedChoice({ selected }: { selected: boolean }) {
  return (
    <Choice
      name="unordered"
      label="Unordered"
      selected={selected}
      help="The message waits for no other, and holds up none if it fails."
    />
  );
}

/** Returns the member `ordered` of a request. */
export function readOrdered({ unordered }: Values): false | undefined {
  return unordered ? false : undefined;
}
