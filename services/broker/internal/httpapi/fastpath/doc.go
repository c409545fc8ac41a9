// Package fastpath serves HTTP/1.1 connections that send plain requests one after the
// other, without what net/http's server builds anew for each of them: a context, a goroutine,
// a response with its buffers, and three maps of headers. For requests of one message that
// is more work than the broker's own (BenchmarkExchange).
//
// The protocol stays the business of net/http. Its server accepts every connection, its
// parser reads every head, and it gets back, unread, whatever is not plain, so that nothing
// is ever refused here:
//
//	            Streak plain requests in a row
//	net/http ──────────────────────────────────▶ serving ── hijacked ──▶ the handler's
//	    ▲                                         ▲   │
//	    │                         a plain request │   │ answered
//	    │             anything else               │   ▼
//	    └───────────────────────────────────────── idle ── timeout, Close ──▶ closed
//
// A plain request is a GET or a POST of HTTP/1.1 that Config.Takes wants, keeps its
// connection, expects nothing, is within MaxBody and MaxHeaders, and whose head has arrived
// whole within one buffer. Consumers mostly repeat their heads byte for byte, so each
// connection keeps the last few that were parsed; one that differs, if only in its length or
// its trace, is parsed anew and saves less.
//
// # What a handler has to know
//
// A request may be served again, so it must not be changed in a way that shows the second
// time. Its context is that of the connection: it ends when a read or a write fails, and
// when the client of a request without a body leaves. An answer is final (no 1xx), names
// its own Content-Type, and ends the connection unless it declares its Content-Length.
// Of http.ResponseController there are the deadlines and Hijack.
package fastpath
