import type { ComponentChildren } from "preact";
import { hrefWith, useRoute } from "../app/router";

export interface Column<Row> {
  title: string;
  cell: (row: Row) => ComponentChildren;
  /** In rem. Columns without a width share the rest. Widths never follow the content, so columns do not jump. */
  width?: number;
  number?: boolean;
  /** Lets long text take several lines, instead of cutting it. */
  wrap?: boolean;
}

interface Props<Row> {
  label: string;
  columns: Column<Row>[];
  rows: readonly Row[];
  rowKey: (row: Row) => string | number;
  /** Shown instead of a table without rows. */
  empty: ComponentChildren;
}

const minColumnRem = 9;

export function Table<Row>({ label, columns, rows, rowKey, empty }: Props<Row>) {
  if (rows.length === 0) return <>{empty}</>;
  const minWidth = `${columns.reduce((sum, { width }) => sum + (width ?? minColumnRem), 0)}rem`;
  // Buttons in the last column would be off a narrow screen, so there the cells of a row are stacked.
  const stacked = columns.some(({ title }) => title === "Actions");
  return (
    // The frame scrolls sideways on a narrow screen, so the keyboard must be able to reach it.
    <div class={stacked ? "table-frame stacked" : "table-frame"} role="group" aria-label={label} tabIndex={0}>
      <table aria-label={label} style={{ minWidth }}>
        <thead>
          <tr>
            {columns.map(({ title, width, number }) => (
              <th key={title} scope="col" class={number ? "number" : ""} style={{ width: width ? `${width}rem` : "auto" }}>
                {title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={rowKey(row)}>
              {columns.map(({ title, cell, number, wrap }) => (
                <td key={title} data-title={title} class={number ? "number" : wrap ? "wrap" : ""} onMouseEnter={showCutText}>
                  {cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

function showCutText({ currentTarget: cell }: { currentTarget: HTMLElement }): void {
  cell.title = cell.scrollWidth > cell.clientWidth ? (cell.textContent ?? "") : "";
}

/** Without this, the next page would open at its last rows. */
function showTopOfList({ currentTarget: pager, target }: { currentTarget: HTMLElement; target: EventTarget | null }): void {
  if (target !== pager) pager.closest("section, main")?.scrollIntoView();
}

/** Links to the first and the next page. The position is a parameter of the address, so Back returns to the previous page. */
export function Pager({ next, param = "after" }: { next: string | number | null | undefined; param?: string }) {
  const paged = useRoute().params[param] !== undefined;
  if (!paged && next == null) return null;
  return (
    <div class="row pager" onClick={showTopOfList}>
      {paged && (
        <a class="button" href={hrefWith({ [param]: "" })}>
          First page
        </a>
      )}
      {next != null && (
        <a class="button" href={hrefWith({ [param]: next })}>
          Next page
        </a>
      )}
    </div>
  );
}
