import assert from "node:assert/strict";
import { test } from "node:test";
import { clock, deliver, latch, mock, until } from "./support.js";

const HOUR_MS = 3_600_000;

for (const [name, messages, blockedMs, least, most] of [
  ["a block during a job doubles into the next leases", [{}], 600_000, 1200, 1800],
  ["a raised lease lasts an hour at most", [{}], 5 * HOUR_MS, 3600, 3600],
  ["a block while no job runs changes no lease", [], 600_000, 3, 3],
]) {
  test(name, async (t) => {
    const [advance, release] = [clock(t), latch()];
    const { queen, requests, lines } = mock(deliver(messages));
    const consumer = queen.consume({ queue: "q", leaseSeconds: 3 }, () => release);
    t.after(consumer.stop);
    const nextLease = async () => {
      const seen = requests.length;
      const pop = await until(() => requests.slice(seen).find(({ path }) => path.includes("/pop/")));
      return Number(pop.url.searchParams.get("leaseSeconds"));
    };
    const block = async (ms) => {
      const logged = () => lines.filter((line) => Number(/"blockedMs":(\d+)/.exec(line)?.[1]) > 500_000).length;
      const before = logged();
      advance(ms);
      await until(() => logged() > before);
    };
    await until(() => requests.length > 0 && consumer.health().running === messages.length);
    await block(blockedMs).finally(release.open);
    const seconds = await nextLease();
    assert.ok(seconds >= least && seconds <= most, `${seconds} s`);
    await until(() => consumer.health().running === 0);
    await nextLease();
    await nextLease();
    await block(HOUR_MS);
    assert.equal(await nextLease(), 3);
  });
}
