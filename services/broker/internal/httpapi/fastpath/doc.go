// Package fastpath serves HTTP/1.1 connections that send a series of plain requests. It avoids
// the allocations that net/http's server makes for every request: a context, a goroutine, a
// response with its buffers, and three header maps. For a request with one message, those cost
// more than the broker's own work (see BenchmarkExchange).
//
// net/http still implements the protocol. Its server accepts every connection and its parser
// reads every head. Any request that is not plain is returned to it unread, so this package
// never rejects a request:
//
//	            Streak plain requests in a row
//	net/http ──────────────────────────────────▶ serving ── hijacked ──▶ the handler's
//	    ▲                                         ▲   │
//	    │                         a plain request │   │ response
//	    │             anything else               │   ▼
//	    └───────────────────────────────────────── idle ── timeout, Shutdown ──▶ closed
//
// A plain request is an HTTP/1.1 keep-alive GET or POST that Config.Takes accepts, has no Expect
// header, is within MaxBody and MaxHeaders, and whose whole head is in the read buffer. Consumers
// usually repeat their heads byte for byte, so each connection caches the last few parsed heads.
// A head that differs at all, even in Content-Length or traceparent, is parsed again.
// Connections with TLS stay with net/http.
//
// # Rules for handlers
//
// A handler may modify its request, but must not keep it, because the next request reuses the
// memory. The context belongs to the connection and is cancelled when a read or a write fails, or
// when the client disconnects during a request without a body or after Watch. A response must be final
// (no 1xx) and set its own Content-Type. Without a Content-Length it closes the connection.
// http.ResponseController supports only the deadlines and Hijack.
package fastpath
