import { useEffect, useRef, useState } from "preact/hooks";
import { reloads, tickSeconds, ticks } from "./clock";

export interface Query<T> {
  /** The last good result. It stays while newer data loads and after a failure. */
  data?: T;
  /** When the data arrived. */
  at?: Date;
  error?: Error;
  /** True while the data belongs to earlier inputs, such as the previous page. */
  outdated: boolean;
}

/**
 * Loads data now, when one of the inputs changes, and after every action. With `everySeconds` it also
 * follows the page's clock. It never starts a call while its last one is under way.
 */
export function useQuery<T>(load: () => Promise<T>, inputs: unknown[], everySeconds?: number): Query<T> {
  const key = JSON.stringify(inputs);
  const [state, setState] = useState<{ data?: T; at?: Date; dataKey?: string; error?: Error; errorKey?: string }>({});
  const latest = useRef(load);
  latest.current = load;

  useEffect(() => {
    let active = true;
    let running = false;
    let again = false;
    const run = async () => {
      running = true;
      do {
        again = false;
        try {
          const data = await latest.current();
          if (active) setState({ data, at: new Date(), dataKey: key });
        } catch (cause) {
          const error = cause instanceof Error ? cause : new Error(String(cause));
          // Data for other inputs would be mistaken for the result of these.
          if (active) setState((last) => ({ ...(last.dataKey === key ? last : {}), error, errorKey: key }));
        }
      } while (again && active);
      running = false;
    };
    void run();
    const first = ticks.value;
    const stops = [
      // A call that began before a change may not show it, so another one follows.
      reloads.subscribe(() => (running ? (again = true) : void run())),
      ticks.subscribe((tick) => {
        if (everySeconds && !running && (tick - first) % Math.ceil(everySeconds / tickSeconds) === 0) void run();
      }),
    ];
    return () => {
      active = false;
      stops.forEach((stop) => stop());
    };
  }, [key, everySeconds]);

  return {
    data: state.data,
    at: state.at,
    error: state.errorKey === key ? state.error : undefined,
    outdated: state.dataKey !== key,
  };
}
