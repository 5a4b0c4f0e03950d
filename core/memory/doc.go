// Package memory decides who gets heap memory when there is not enough for everybody. See ADR 128.
//
// Each use of the heap has a row in one table (table.go), and a [Budget] that follows that row. A budget is
// guaranteed a small amount, and borrows the rest from the process's [Pool]. When the pool is empty, some
// reservations can still draw on a fixed overdraft.
//
// To add a use, add its row, and make two calls on the budget that [Pool.Budget] returns:
//
//	if !budget.Reserve(&reservation, principal, bytes) {
//		// Reject the work, or try again later.
//	}
//	budget.Release(&reservation)
//
// Callers estimate their sizes, and choose between waiting and rejecting. They have no other rules.
package memory

//go:generate go test -run TestSizingGuideHasTheCurrentTable -update
