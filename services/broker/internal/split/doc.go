// Package split implements `queen-broker split`, which moves tenants from a cell to a promoted
// standby of its database. docs/cells.md is the operator's guide.
//
// The command keeps no state. It reads the phase from the old cell, does the work of that phase, and
// asks the old cell to advance; sql/procedures/028_tenants/split.sql lists the phases. Three rules keep
// a tenant from being active on both sides:
//
//   - The copy chooses its installation id only if it has replayed the completed suspension.
//   - The old cell either commits to that id or abandons the split, in one row. Only then does the copy
//     with that id become active.
//   - Until then, services reject the copy (pgdb.Config.OneCell), and it rejects queen.send.
//
// The checks only spare the tenants a pause that would lead nowhere.
package split
