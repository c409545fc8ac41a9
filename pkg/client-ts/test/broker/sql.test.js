import assert from "node:assert/strict";
import { after, describe, test } from "node:test";
import { InvalidInputError, LeaseLostError } from "@queenmq/client";
import pg from "pg";
import postgres from "postgres";
import { collect, DATABASE_URL, drain, queen, unique } from "./support.js";

const pool = new pg.Pool({ connectionString: DATABASE_URL, max: 3 });
// The library must not depend on the names of columns.
const sql = postgres(DATABASE_URL, { max: 3, transform: postgres.pascal });
after(() => Promise.all([pool.end(), sql.end()]));

const drivers = {
  "node-postgres": {
    pool,
    run: (tx, text) => tx.query(text),
    async begin(work) {
      const client = await pool.connect();
      try {
        await client.query("BEGIN");
        const result = await work(client);
        await client.query("COMMIT");
        return result;
      } catch (error) {
        await client.query("ROLLBACK");
        throw error;
      } finally {
        client.release();
      }
    },
  },
  "postgres.js": { pool: sql, run: (tx, text) => tx.unsafe(text), begin: (work) => sql.begin(work) },
};

describe("own tables", { concurrency: true }, () => {
  for (const [name, { pool: whole, run, begin }] of Object.entries(drivers)) {
    test(`${name}: sendTx sends only if the transaction commits`, async () => {
      const queue = unique();
      const abandoned = (tx) => queen.sendTx(tx, queue, "lost", { partition: 7 }).then(() => assert.fail("roll back"));
      await assert.rejects(begin(abandoned), /roll back/);
      const id = await begin(async (tx) => {
        const far = { partition: 7, transactionId: "far", delayMs: 3_600_000 };
        assert.equal(typeof (await queen.sendTx(tx, queue, "far", far)), "string");
        assert.equal(await queen.sendTx(tx, queue, "far", far), null);
        await queen.sendTx(tx, queue, "far", { partition: 7, deliverAt: new Date(Date.now() + 3_600_000) });
        const id = await queen.sendTx(tx, queue, [2n ** 64n], {
          partition: 7,
          transactionId: "t",
          headers: { h: "1" },
        });
        await queen.sendTx(tx, queue, "it's soon", { partition: 7, delayMs: 100 });
        return id;
      });
      const [first, ...rest] = await collect({ queue }, { last: "it's soon" });
      assert.deepEqual(
        [first.id, first.text, first.partition, first.transactionId, first.headers, rest.length],
        [id, "[18446744073709551616]", "7", "t", { h: "1" }, 1],
      );
    });

    test(`${name}: ackTx completes a message only if the transaction commits`, async (t) => {
      const [queue, table] = [unique(), unique()];
      await pool.query(`CREATE TABLE ${table} (n int, attempt int)`);
      t.after(() => pool.query(`DROP TABLE ${table}`));
      await queen.pushMany(queue, [{ data: 1 }, { data: 2 }, { data: 3 }]);
      const [stale] = await collect({ queue, backoff: 0 }, { last: 3 }, (message) =>
        begin(async (tx) => {
          await queen.ackTx(tx, message);
          await run(tx, `INSERT INTO ${table} VALUES (${message.data}, ${message.attempt})`);
          if (message.data === 2 && message.attempt === 1) throw new Error("roll back");
        }),
      );
      const { rows } = await pool.query(`SELECT n, attempt FROM ${table} ORDER BY n`);
      assert.deepEqual(
        rows.map(({ n, attempt }) => `${n}:${attempt}`),
        ["1:1", "2:2", "3:1"],
      );
      assert.deepEqual(await drain(queue), []);
      await assert.rejects(
        begin((tx) => queen.ackTx(tx, stale)),
        LeaseLostError,
      );
      await assert.rejects(queen.ackTx(whole, stale), InvalidInputError);
    });

    test(`${name}: a role without the grant is told so`, async () => {
      const send = async (tx) => {
        await run(tx, "SET LOCAL ROLE pg_read_all_settings");
        await queen.sendTx(tx, unique(), 1);
      };
      await assert.rejects(begin(send), { name: "ForbiddenError", code: "42501", message: /grant_application/ });
    });

    test(`${name}: a pool and a bad value are rejected`, async () => {
      await assert.rejects(queen.sendTx(whole, unique(), 1), { name: "InvalidInputError", message: /not a pool/ });
      await assert.rejects(
        begin((tx) => queen.sendTx(tx, "a\nb", 1)),
        { name: "InvalidInputError", code: "22023" },
      );
    });
  }

  test("node-postgres: a client without BEGIN is rejected", async () => {
    const client = await pool.connect();
    const sent = queen.sendTx(client, unique(), 1).finally(() => client.release());
    await assert.rejects(sent, { name: "InvalidInputError", message: /after BEGIN/ });
  });
});
