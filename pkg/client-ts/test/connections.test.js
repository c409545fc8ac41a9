import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import net from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { OutcomeUnknownError, Queen, UnavailableError } from "@queenmq/client";
import { broken, deliver, hang, mock, node, reply, serve, silent, succeeds, until } from "./support.js";

const read = (queen) => queen.request("GET", "/api/v1/read");
const write = (queen) => queen.request("POST", "/api/v1/write");
const two = { url: ["http://a.test", "http://b.test"] };
const hosts = (requests) => requests.map(({ url }) => url.host[0]).join("");

function selfSigned() {
  const cwd = mkdtempSync(join(tmpdir(), "queen-tls-"));
  try {
    const command = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout key -out cert";
    const names = "-subj /CN=broker.test -addext subjectAltName=IP:127.0.0.1,DNS:broker.test";
    execFileSync("openssl", `${command} ${names}`.split(" "), { cwd, stdio: "pipe" });
    return { key: readFileSync(join(cwd, "key"), "utf8"), cert: readFileSync(join(cwd, "cert"), "utf8") };
  } finally {
    rmSync(cwd, { recursive: true });
  }
}
const [identity, stranger] = [selfSigned(), selfSigned()];

test("a client leaves a broker that is down, and keeps to the next", async (t) => {
  const [down, up, spare] = [await serve(t), await serve(t), await serve(t)];
  down.close();
  const queen = new Queen({ url: [down.url, up.url, spare.url], logger: silent });
  await write(queen);
  await queen.push("q", 1);
  assert.deepEqual([up.requests.length, spare.requests.length], [2, 0]);
});

test("a 5xx changes the broker, and a 429 does not", async () => {
  const { queen, requests } = mock((_, n) => reply([429, 500, 503][n] ?? 200), two);
  await read(queen);
  assert.equal(hosts(requests), "aaba");
});

test("calls that fail together change the broker once", async () => {
  const { queen, requests } = mock(({ url }) => reply(url.host === "a.test" ? 503 : 200), two);
  await Promise.all([read(queen), read(queen)]);
  assert.equal(hosts(requests), "aabb");
});

test("after a bad certificate, the next call goes to the next broker", async () => {
  const { queen, requests } = mock((_, n) => (n === 0 ? broken("CERT_HAS_EXPIRED") : reply(200)), two);
  await assert.rejects(read(queen), { name: "QueenError" });
  await read(queen);
  assert.equal(hosts(requests), "ab");
});

test("a request that the consumer itself aborts does not change the broker", async () => {
  const respond = deliver([{}]);
  const isCheck = ({ path }) => path.endsWith("/leases/check");
  const { queen, requests } = mock((request) => (isCheck(request) ? hang(request) : respond(request)), two);
  const consumer = queen.consume({ queue: "q" }, async () => {
    await until(() => requests.some(isCheck));
    void consumer.stop();
  });
  await consumer.done;
  await read(queen);
  // On a very slow machine the check times out first, which is the broker's failure.
  const stopped = /stopped/.test(requests.find(isCheck).signal.reason.message);
  assert.ok(!stopped || hosts(requests).endsWith("a"));
});

test("a connection that breaks after the request leaves a write in doubt", async (t) => {
  const { url, requests } = await serve(t, { handle: (request) => request.socket.destroy() });
  await assert.rejects(write(new Queen({ url })), OutcomeUnknownError);
  assert.equal(requests.length, 1);
});

test("a redirect is reported and not followed", async (t) => {
  const { url, requests } = await serve(t, { handle: (_, r) => r.writeHead(307, { location: "/login" }).end() });
  await assert.rejects(write(new Queen({ url })), { status: 307, message: /redirects to \/login/ });
  assert.equal(requests.length, 1);
});

test("the token function is called for every attempt", async () => {
  let calls = 0;
  const options = { token: async () => `token-${calls++}\n`, headers: { "X-Queen-Tenant": "shop" } };
  const { queen, requests } = mock((_, n) => reply(n === 0 ? 429 : 200), options);
  await read(queen);
  assert.deepEqual(
    requests.map(({ headers }) => [headers.authorization, headers["x-queen-tenant"]]),
    [0, 1].map((n) => [`Bearer token-${n}`, "shop"]),
  );
});

test("a token function that fails is repeated, and does not change the broker", async () => {
  let calls = 0;
  const token = () => (calls++ === 0 ? Promise.reject(new Error("the provider is down")) : "token");
  const { queen, requests } = mock(() => reply(200), { ...two, token });
  await write(queen);
  assert.equal(hosts(requests), "a");
});

test("the timeout covers a token function that hangs", async () => {
  const { queen } = mock(() => reply(200), { token: () => new Promise(() => {}), timeout: 10, maxAttempts: 1 });
  await assert.rejects(write(queen), { name: "UnavailableError", message: /token function/ });
});

test("a URL may have a path and lack the scheme", async () => {
  const { queen, requests } = mock(() => reply(200), { url: "broker.test:6632/queen/" });
  await queen.request("get", "/api/v1/read?a=1", { query: { b: "x&y", c: undefined } });
  assert.equal(requests[0].url.href, "http://broker.test:6632/queen/api/v1/read?a=1&b=x%26y");
});

test("a broker's warning is logged", async () => {
  const { queen, lines } = mock(() => reply(200, {}, { "queen-warning": "unknown parameter" }));
  await read(queen);
  assert.match(lines.join(), /unknown parameter/);
});

test("TLS trusts the given authority, and presents the client's certificate", async (t) => {
  const { url } = await serve(t, { tls: { ...identity, ca: stranger.cert, requestCert: true } });
  const tls = { ca: identity.cert, ...stranger, servername: "broker.test" };
  assert.equal((await new Queen({ url, tls }).push("q", 1)).status, "queued");
  await assert.rejects(read(new Queen({ url, tls: { ca: identity.cert }, maxAttempts: 1 })), UnavailableError);
});

test("a TLS setup that cannot work ends a push at once", async (t) => {
  const [secure, plain] = [await serve(t, { tls: identity }), await serve(t)];
  const plainAsSecure = plain.url.replace("http", "https");
  for (const options of [
    { url: secure.url },
    { url: secure.url, tls: { ca: stranger.cert } },
    { url: secure.url, tls: { ca: identity.cert, servername: "other.test" } },
    { url: secure.url, tls: { cert: "not PEM", key: "not PEM" } },
    { url: secure.url, tls: { ca: 7 } },
    { url: plainAsSecure },
    { url: plainAsSecure, tls: {} },
  ]) {
    // A push that is repeated would end with a DeliveryTimeoutError.
    const queen = new Queen({ ...options, deliveryTimeout: 30_000, logger: silent });
    await assert.rejects(queen.push("q", 1), { name: "QueenError" });
  }
  assert.equal(secure.requests.length + plain.requests.length, 0);
});

test("a broken TLS handshake has had no effect", async (t) => {
  const server = net.createServer((socket) => socket.once("data", () => socket.end()));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  const url = `https://127.0.0.1:${server.address().port}`;
  for (const tls of [undefined, {}]) {
    await assert.rejects(write(new Queen({ url, tls, maxAttempts: 2 })), UnavailableError);
  }
});

test("a DELETE keeps its body under TLS", async (t) => {
  const { url, requests } = await serve(t, { tls: identity });
  await new Queen({ url, tls: { ca: identity.cert } }).request("DELETE", "/api/v1/thing", { body: { only: "é" } });
  assert.equal(requests[0].text, '{"only":"é"}');
});

test("a script that has pushed exits by itself", async (t) => {
  const [plain, secure] = [await serve(t), await serve(t, { tls: identity })];
  const script = `
    import { Queen } from "@queenmq/client";
    const limits = { timeout: 280_000, deliveryTimeout: 280_000 };
    await new Queen({ ...limits, url: process.env.PLAIN }).push("q", 1);
    await new Queen({ ...limits, url: process.env.SECURE, tls: { ca: process.env.CA } }).push("q", 1);`;
  const env = { PLAIN: plain.url, SECURE: secure.url, CA: identity.cert };
  await succeeds(node(t, ["--input-type=module", "--eval", script], env));
  assert.deepEqual([plain.requests.length, secure.requests.length], [1, 1]);
});

test("pushing needs only fetch and other web globals", async (t) => {
  const { url, requests } = await serve(t);
  await succeeds(node(t, ["--experimental-vm-modules", "test/fixtures/web.js", url]));
  assert.deepEqual(JSON.parse(requests[0].text).items[0].payload, { id: 7 });
});

test("a connection is used again, unless it has been idle for seconds by the wall clock", async (t) => {
  const ports = [];
  const handle = (request, response) => (ports.push(request.socket.remotePort), response.end("{}"));
  const queen = new Queen({ url: (await serve(t, { handle })).url });
  let time = Date.now();
  t.mock.method(Date, "now", () => time);
  for (const idle of [0, 3000, 3001]) {
    time += idle;
    await write(queen);
  }
  assert.deepEqual([ports[1] === ports[0], ports[2] === ports[1]], [true, false]);
});

test("a response that breaks off leaves a write in doubt", async (t) => {
  const handle = (request, response) => response.write("{", () => request.socket.destroy());
  await assert.rejects(write(new Queen({ url: (await serve(t, { handle })).url })), OutcomeUnknownError);
});

test("a POST without a body has a length, and the caller's User-Agent is kept", async (t) => {
  const { url, requests } = await serve(t);
  await write(new Queen({ url, headers: { "User-Agent": "shop" } }));
  assert.deepEqual([requests[0].headers["content-length"], requests[0].headers["user-agent"]], ["0", "shop"]);
});

test("a global fetch that the application has replaced is used", async (t) => {
  const { url } = await serve(t);
  t.mock.method(globalThis, "fetch", async () => reply(200, { mocked: true }));
  assert.deepEqual(await read(new Queen({ url })), { mocked: true });
});

test("at most 64 calls for keys, timers and schedules are under way, and other calls pass them", async () => {
  let release;
  const released = new Promise((resolve) => (release = resolve));
  const { queen, requests } = mock(async ({ method }) => (method === "GET" || (await released), reply(200)), {
    maxAttempts: 1,
    timeout: 600_000,
  });
  const routes = ["kv/n/k", "timers/q/k", "schedules/q/k"];
  const calls = Array.from({ length: 200 }, (_, i) => queen.request("DELETE", `/api/v1/${routes[i % 3]}`));
  await until(() => requests.length >= 64);
  await read(queen);
  await assert.rejects(queen.request("GET", "/api/v1/kv/n/k", { timeout: 1 }), UnavailableError);
  assert.equal(requests.length, 65);
  release();
  await Promise.all(calls);
  assert.equal(requests.length, 201);
});
