// Package entry holds the rules that every call to the engine must pass, whatever its protocol: the
// caller's role, tenant and queues, the audit log, the memory budgets, and the validation of names, headers
// and payloads. It also has the kinds of error that features report, and the slots of management calls.
//
// A front end identifies the Caller, begins one Call for each request, and ends it after the response:
//
//	call := gate.Begin(caller)
//	results, err := messages.Push(ctx, call, items)
//	call.End(ctx, logging.Err(err))
//
// core.Messages and package admin take the Call and apply the rules themselves. The other services
// take a tenant, so a front end first calls Enter with their Operation. It may do so for any operation,
// to reject a request before reading it.
package entry
