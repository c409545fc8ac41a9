// Package memory bounds the memory that requests and their responses hold, whatever their protocol.
//
// A RequestMemory takes three budgets in this order: one for the start of a large body, one for whole
// bodies, and one for the work on their items.
//
// A ResponseMemory is charged until its client has read it. It waits in this order: for its tenant's turn,
// its tenant's share, the budget, and a rendering slot. A management slot comes after these.
package limits
