// Package memory decides who gets heap memory when there is not enough for everybody. See ADR 10.
//
// # The four layers
//
//  1. Plan                            memory.limit
//     core.PlanMemory,         ┌───────────┴────────────────────────┐
//     at startup             heap                                 arenas
//     ┌──────┴──────┐                     ┌───────┴────────┐
//  2. Budgets       guaranteed       pool               incoming        tail cache,
//     this package,   amounts     and overdraft          batches        reads, links
//     per request       └─ budgets ─┘   │                 │   │              │
//     │ pays       lend │   │              │
//  3. Ledgers                           └────> state <────┘   │ shrink       │ the cache
//     shard/ledger,                                           │ second       │ shrinks first
//     per append                                              │              │
//     │              │
//  4. Headroom      measured heap ──> shortfall ──────────────┴──────────────┘
//     headroom.go,        └─────────> the garbage collector's limit
//     1 to 10 times a second
//
// The plan fixes all sizes. Budgets limit memory that is soon released, such as requests and responses. Ledgers
// limit state, which can't be released on demand. They divide their limit with a second [Pool], which stands for no
// additional memory. Budgets and ledgers count estimates, so the last layer measures the real heap and makes the
// arenas pay for any excess.
//
// A constant whose name ends in Share is a divisor: a share of 8 is an eighth.
//
// # Budgets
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
// Callers estimate their sizes, and choose between waiting and rejecting. They have no other rules. Describe
// a new use with the table's existing rule fields, because each new field interacts with all of the others.
package memory

//go:generate go test -run TestSizingGuideHasTheCurrentTable -update
