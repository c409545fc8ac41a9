// Starts the stack that all tests of a run share: `queen dev`, and a second broker that requires
// tokens, on the same database.
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { chmodSync, existsSync, mkdtempSync, rmSync } from "node:fs";
import { createServer, type AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

const startTimeoutMs = 180_000;
const binary = process.env.QUEEN_BIN ?? resolve(import.meta.dirname, "../../../../../.bin/queen");

export interface Stack {
  /** The broker without authentication. */
  url: string;
  /** The broker that requires tokens. */
  secureUrl: string;
  /** The SQS API of the first broker. */
  sqsUrl: string;
  secret: string;
  /** The URL of PostgreSQL, as its superuser. */
  database: string;
}

/** Returns the running stack. Playwright passes the environment of the set-up on to the tests. */
export function stack(): Stack {
  const text = process.env.QUEEN_TEST_STACK;
  if (!text) throw new Error("The stack is not running. Run the tests with playwright.config.ts.");
  return JSON.parse(text) as Stack;
}

async function freePort(): Promise<string> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  return String(port);
}

function start(args: string[], env: Record<string, string>) {
  // The developer's own settings could select a real database.
  const inherited = Object.entries(process.env).filter(([name]) => !/^(PG_|JWT_|QUEEN_)/.test(name));
  const child = spawn(binary, args, { env: { ...Object.fromEntries(inherited), ...env }, stdio: ["ignore", "pipe", "pipe"] });
  let output = "";
  let ended = false;
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk: Buffer) => (output += chunk.toString()));
  child.on("error", (error) => (output += error.message));
  const closed = new Promise((done) => child.on("close", done)).then(() => (ended = true));
  return {
    /** Polls until check returns a value. */
    async until<T>(check: (output: string) => T | undefined | Promise<T | undefined>): Promise<T> {
      for (const deadline = Date.now() + startTimeoutMs; !ended && Date.now() < deadline; await sleep(100)) {
        const found = await check(output);
        if (found) return found;
      }
      throw new Error(`queen ${args.join(" ")} did not become ready:\n${output}`);
    },
    async stop() {
      child.kill("SIGTERM");
      await closed;
    },
  };
}

/** Starts another broker on the stack's database. */
export async function startBroker(database: string, env: Record<string, string>) {
  const port = await freePort();
  const url = `http://127.0.0.1:${port}`;
  const broker = start(["broker"], {
    PG_URL: database,
    PORT: port,
    QUEEN_BIND_ADDR: "127.0.0.1",
    QUEEN_OPS_ADDR: "",
    QUEEN_APPLY_SCHEMA: "false",
    DB_POOL_SIZE: "16",
    ...env,
  });
  const healthy = () =>
    fetch(`${url}/health`).then(
      (response) => response.ok,
      () => false,
    );
  await broker.until(healthy).catch(async (error: unknown) => {
    await broker.stop();
    throw error;
  });
  return { url, stop: () => broker.stop() };
}

export default async function setUp(): Promise<() => Promise<void>> {
  if (!existsSync(binary)) throw new Error(`${binary} does not exist. Run make web-test, or set QUEEN_BIN to a queen binary.`);
  const dir = mkdtempSync(join(tmpdir(), "queen-web-"));
  chmodSync(dir, 0o755); // under root, PostgreSQL runs as another user
  const running: { stop: () => Promise<void> }[] = [];
  const tearDown = async () => {
    for (const service of running.reverse()) await service.stop();
    rmSync(dir, { recursive: true, force: true });
  };
  try {
    const port = await freePort();
    const sqsPort = await freePort();
    // The two brokers need a common mesh, or they reject ephemeral calls.
    const meshPort = await freePort();
    const meshSecret = randomBytes(32).toString("hex");
    const dev = start(["dev", "--dir", dir, "--port", port, "--sqs"], {
      QUEEN_SQS_PORT: sqsPort,
      MESH_PORT: meshPort,
      QUEEN_SYNC_SECRET: meshSecret,
      STATS_INTERVAL_MS: "1000",
      RETENTION_INTERVAL: "500",
      RETAINED_BYTES_INTERVAL_MS: "2000",
      METRICS_FLUSH_MS: "1000",
      QUEEN_KV_WRITE_RATE: "0",
    });
    running.push(dev);
    const database = await dev.until((output) => /PostgreSQL is up at (\S+),[^]*Queen is ready/.exec(output)?.[1]);

    const secret = randomBytes(32).toString("hex");
    const secure = await startBroker(database, {
      JWT_ENABLED: "true",
      JWT_SECRET: secret,
      JWT_CLOCK_SKEW: "0",
      QUEEN_MESH_PEERS: `127.0.0.1:${meshPort}`,
      QUEEN_MESH_PORT: await freePort(),
      QUEEN_SYNC_SECRET: meshSecret,
    });
    running.push(secure);
    const started: Stack = {
      url: `http://127.0.0.1:${port}`,
      secureUrl: secure.url,
      sqsUrl: `http://127.0.0.1:${sqsPort}`,
      secret,
      database,
    };
    // Most tests fail a message only to get it again or to make a dead letter.
    const body = JSON.stringify({ options: { retryLimit: 3, retryDelay: 0, retryBackoff: 1 } });
    const stored = await fetch(`${started.url}/api/v1/queue-defaults`, { method: "PUT", body });
    if (!stored.ok) throw new Error(await stored.text());
    process.env.QUEEN_TEST_STACK = JSON.stringify(started);
  } catch (error) {
    await tearDown();
    throw error;
  }
  return tearDown;
}
