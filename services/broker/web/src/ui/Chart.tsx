import { useEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { useStore } from "../app/store";
import { darkTheme } from "../app/theme";
import { clockLabel, clockRange, clockSteps, dayAndTime, stepsFor, type Format } from "./axis";
import { decimal } from "./format";

export interface Series {
  label: string;
  /** One value for each time. Null is unknown, and is drawn as a gap. */
  values: (number | null)[];
}

interface Props {
  label: string;
  /** ISO times, oldest first. */
  times: string[];
  /** At most five. */
  series: Series[];
  /** It also selects the steps of the axis. Use `duration` for seconds and `count` for whole numbers. */
  format?: Format;
}

const height = 190;

export function Chart({ label, times, series, format = decimal }: Props) {
  const frame = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(null);
  const dark = useStore(darkTheme);
  const labels = JSON.stringify(series.map((one) => one.label));

  useEffect(() => {
    const element = frame.current!;
    const chart = new uPlot(options(element, JSON.parse(labels) as string[], format), [[]], element);
    plot.current = chart;
    const observer = new ResizeObserver(() => requestAnimationFrame(() => chart.setSize({ width: element.clientWidth, height })));
    observer.observe(element);
    return () => {
      observer.disconnect();
      chart.destroy();
    };
  }, [labels, dark, format]);
  useEffect(() => {
    plot.current?.setData([times.map((time) => Date.parse(time) / 1000), ...series.map((one) => one.values)]);
  });

  const latest = series.map((one) => `${one.label} ${format(one.values.findLast((value) => value !== null) ?? null)}`);
  return (
    <div class="chart" role="img" aria-label={`${label}. Latest: ${latest.join(", ")}`}>
      <div ref={frame} />
      {times.length === 0 && <p class="muted">No figures yet. They are recorded once a minute.</p>}
    </div>
  );
}

/** A value between two gaps has no line, so it is drawn as a point. */
function lonePoints(chart: uPlot, series: number): number[] {
  const values = Array.from(chart.data[series] ?? []);
  return values.flatMap((value, i) => (value !== null && values[i - 1] == null && values[i + 1] == null ? [i] : []));
}

function options(element: HTMLElement, labels: string[], format: Format): uPlot.Options {
  const style = getComputedStyle(element);
  const color = (name: string) => style.getPropertyValue(`--${name}`);
  const axis = {
    stroke: color("muted"),
    font: `12px ${style.fontFamily}`,
    grid: { stroke: color("line"), width: 1 },
    ticks: { show: false },
  };
  return {
    width: element.clientWidth,
    height,
    cursor: { y: false, drag: { x: false } },
    scales: {
      x: { range: (_chart, min, max) => clockRange(min, max) },
      y: { range: (_chart, _min, max) => [0, max > 0 ? max * 1.1 : 1] },
    },
    axes: [
      {
        ...axis,
        size: 28,
        space: 90,
        incrs: clockSteps,
        values: (_chart, ticks, _axis, _space, step) => ticks.map((tick) => clockLabel(tick, step)),
      },
      {
        ...axis,
        ...stepsFor(format),
        size: (_chart, texts: string[] | null) => 16 + 7.5 * Math.max(3, ...(texts ?? []).map((text) => text.length)),
        values: (_chart, ticks) => ticks.map(format),
      },
    ],
    series: [
      { label: "Time", value: (_chart, seconds: number | null) => (seconds === null ? "–" : dayAndTime(seconds)) },
      ...labels.map((text, i) => ({
        label: text,
        stroke: color(`series-${i + 1}`),
        width: 2,
        points: { show: false, filter: lonePoints, size: 5, fill: color(`series-${i + 1}`) },
        value: (_chart: uPlot, value: number | null) => format(value),
      })),
    ],
  };
}
