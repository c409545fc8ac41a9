// The backlog, and the axes of charts.
import type { Page } from "@playwright/test";
import { api, expect, expectAccessible, test, unique } from "./support";
import { address } from "./support/page";

const backlog = (page: Page) => page.getByRole("region", { name: "Backlog", exact: true });

// A canvas keeps no text, so the labels of its latest drawing are copied into attributes.
test.beforeEach(({ page }) =>
  page.addInitScript(() => {
    const context = CanvasRenderingContext2D.prototype;
    const observe = (name: "clearRect" | "fillText", see: (self: CanvasRenderingContext2D, first: unknown) => void) => {
      const apply = (draw: () => void, self: CanvasRenderingContext2D, args: []) => {
        see(self, args.at(0));
        draw.apply(self, args);
      };
      context[name] = new Proxy(Reflect.get(context, name) as () => void, { apply });
    };
    observe("clearRect", ({ canvas }) => Object.assign(canvas.dataset, { x: "", y: "" }));
    observe("fillText", ({ canvas, textAlign }, text) => {
      const axis = textAlign === "center" ? "x" : "y";
      canvas.dataset[axis] = [canvas.dataset[axis], String(text)].filter(Boolean).join(", ");
    });
  }),
);

test("the axes have round steps for any duration and range", async ({ page }) => {
  const queue = unique("orders");
  await api.configure(queue);
  await page.goto(address("queue", { queue }));
  const chart = page.getByRole("img", { name: "Wait until delivery" }).locator("canvas");
  for (const [ms, labels] of [
    [7, "0 s, 2 ms, 4 ms, 6 ms"],
    [1600, "0 s, 500 ms, 1 s, 1.5 s"],
    [200_000, "0 s, 1 min, 2 min, 3 min"],
    [700_000, "0 s, 5 min, 10 min"],
    [10_000_000, "0 s, 1 h, 2 h, 3 h"],
    [300_000_000, "0 s, 1 d, 2 d, 3 d"],
  ] as const) {
    api.sql(
      `INSERT INTO queen.queue_lag_metrics (bucket_time, queue_id, push_messages, pop_messages, avg_lag_ms, max_lag_ms)
       SELECT date_trunc('minute', now()) - n * interval '10 min', id, 1, 1, :ms / 2, :ms
       FROM queen.queues, generate_series(1, 200) AS n WHERE name = :'queue'
       ON CONFLICT (bucket_time, queue_id) DO UPDATE SET avg_lag_ms = :ms / 2, max_lag_ms = :ms`,
      { queue, ms: String(ms) },
    );
    await page.getByRole("button", { name: "Refresh" }).click();
    await expect(chart).toHaveAttribute("data-y", labels);
  }
  for (const [range, labels] of [
    ["1 hour", /^(\d\d:\d[05](, |$)){2,}$/],
    ["6 hours", /^(\d\d:00(, |$)){2,}$/],
    ["24 hours", /^(\d\d-\d\d (00|06|12|18):00(, |$))+$/],
    ["7 days", /^(\d\d-\d\d(, |$)){2,}$/],
  ] as const) {
    await page.getByRole("link", { name: range }).click();
    await expect(chart).toHaveAttribute("data-x", labels);
  }
  await expectAccessible(page);
});

/** Replaces a queue's samples of the last hour with a straight line that ends at `pending`. */
function setHistory(queue: string, pending: number, perSecond: number) {
  api.sql(
    `BEGIN;
     UPDATE queen.queues SET created_at = now() - interval '1 day' WHERE name = :'queue';
     INSERT INTO queen.backlog_samples (sampled_at, keep_until)
     SELECT now() - n * interval '30 s', now() + interval '1 day' FROM generate_series(1, 120) AS n;
     DELETE FROM queen.backlog_counts WHERE queue_id IN (SELECT id FROM queen.queues WHERE name = :'queue');
     INSERT INTO queen.backlog_counts (sampled_at, tenant_id, queue_id, pending)
     SELECT sampled_at, tenant_id, id, greatest(1, :pending + :rate * extract(epoch FROM sampled_at - now()))
     FROM queen.backlog_samples, queen.queues WHERE name = :'queue' ON CONFLICT DO NOTHING;
     COMMIT`,
    { queue, pending: String(pending), rate: String(perSecond) },
  );
}

for (const [trend, perSecond, forecast] of [
  ["Shrinking", -2, /Time to catch up: about [78] min, at [12][.\d]* messages\/s/],
  ["Growing", 0.5, /Not catching up: the backlog grows by [23]\d[.\d]* messages\/min/],
  ["Steady", 0, /Not catching up: the backlog stays about the same/],
] as const) {
  test(`a ${trend.toLowerCase()} backlog says whether and when it catches up`, async ({ page }) => {
    const queue = unique("orders");
    await api.push(queue, "ann", Array<number>(900).fill(1));
    await api.refreshStats();
    await page.goto(address("queue", { queue }));
    // The maintainer keeps adding samples, which would flatten the line during a stall.
    await expect(async () => {
      setHistory(queue, 900, perSecond);
      await page.getByRole("button", { name: "Refresh" }).click();
      await expect(backlog(page)).toContainText(forecast, { timeout: 3000 });
    }).toPass({ timeout: 30_000 });
    await expect(backlog(page)).toContainText(trend);
    await expect(backlog(page).locator("canvas")).toHaveAttribute("data-x", /^(\d\d:\d[05](, |$)){4,}$/);
    await expectAccessible(page);
  });
}

test("the backlog follows a push and an ack, and the overview has that of all queues", async ({ page }) => {
  const queue = unique("orders");
  const sampled = async () => (await api.get<{ pending: number }>(`/api/v1/analytics/backlog?queue=${queue}`)).pending;
  await api.push(queue, "ann", [1]);
  await expect.poll(sampled).toBe(1);
  await page.goto("/");
  await expect(backlog(page).getByRole("img")).toHaveAccessibleName(/Latest: Pending [1-9]/);
  await expect(backlog(page)).toContainText("A single queue can take longer");
  await page.goto(address("queue", { queue }));
  await expect(backlog(page)).toContainText("1 message pending");
  await expect(backlog(page).locator("canvas")).toHaveAttribute("data-y", "0, 1");

  await api.ack((await api.pop(queue, "ann", "billing"))[0]);
  await expect(backlog(page)).toContainText("Caught up There is no backlog.");
  await expectAccessible(page);
});
