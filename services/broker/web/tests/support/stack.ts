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

function start(binary: string, args: string[], env: Record<string, string>) {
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

export default async function setUp(): Promise<() => Promise<void>> {
  const binary = process.env.QUEEN_BIN ?? resolve(import.meta.dirname, "../../../../../.bin/queen");
  if (!existsSync(binary)) throw new Error(`${binary} does not exist. Run make web-test, or set QUEEN_BIN to a queen binary.`);
  const dir = mkdtempSync(join(tmpdir(), "queen-web-"));
  chmodSync(dir, 0o755); // under root, PostgreSQL runs as another user
  const running: ReturnType<typeof start>[] = [];
  const tearDown = async () => {
    for (const service of running.reverse()) await service.stop();
    rmSync(dir, { recursive: true, force: true });
  };
  try {
    const port = await freePort();
    const sqsPort = await freePort();
    const dev = start(binary, ["dev", "--dir", dir, "--port", port, "--sqs"], {
      QUEEN_SQS_PORT: sqsPort,
      STATS_INTERVAL_MS: "1000",
      RETENTION_INTERVAL: "500",
      RETAINED_BYTES_INTERVAL_MS: "2000",
      METRICS_FLUSH_MS: "1000",
      QUEEN_KV_WRITE_RATE: "0",
    });
    running.push(dev);
    const database = await dev.until((output) => /PostgreSQL is up at (\S+),[^]*Queen is ready/.exec(output)?.[1]);

    const securePort = await freePort();
    const started: Stack = {
      url: `http://127.0.0.1:${port}`,
      secureUrl: `http://127.0.0.1:${securePort}`,
      sqsUrl: `http://127.0.0.1:${sqsPort}`,
      secret: randomBytes(32).toString("hex"),
      database,
    };
    const secure = start(binary, ["broker"], {
      PG_URL: database,
      PORT: securePort,
      QUEEN_BIND_ADDR: "127.0.0.1",
      QUEEN_OPS_ADDR: "",
      QUEEN_APPLY_SCHEMA: "false",
      DB_POOL_SIZE: "16",
      JWT_ENABLED: "true",
      JWT_SECRET: started.secret,
      JWT_CLOCK_SKEW: "0",
    });
    running.push(secure);
    await secure.until(() =>
      fetch(`${started.secureUrl}/health`).then(
        (response) => response.ok,
        () => false,
      ),
    );
    process.env.QUEEN_TEST_STACK = JSON.stringify(started);
  } catch (error) {
    await tearDown();
    throw error;
  }
  return tearDown;
}
