package ledger

import "github.com/pulsemq/pulsemq/core/memory"

// allowances keep one principal from starving the others. State doesn't record who created it, so the
// ledger cannot divide all memory among principals. It tracks only what each one takes while the memory
// is full. The principal that filled it soon uses up its allowance, and the others still have theirs.
//
// Invariant: total is the sum of the entries' usage.
type allowances struct {
	principal uint32                            // of the request that is being handled, or 0
	entries   [memory.StateAllowances]allowance // the most recently used first
	total     Usage
}

type allowance struct {
	principal uint32
	used      Usage
}

// ActFor makes the ledger charge a principal, or nobody if it is 0. It returns the previous one.
func (l *Ledger) ActFor(principal uint32) (previous uint32) {
	previous, l.allowances.principal = l.allowances.principal, principal
	return previous
}

// take charges the current principal, and reports whether its allowance had room.
func (a *allowances) take(kind StateKind, bytes, bytesMax int) bool {
	if a.principal == 0 || bytes == 0 {
		return false
	}
	at := -1
	for i := range a.entries {
		if e := &a.entries[i]; e.principal == a.principal {
			at = i
			break
		} else if e.used.Total() == 0 {
			at = i
		}
	}
	if at < 0 || a.entries[at].used.Total()+bytes > bytesMax {
		return false
	}
	entry := allowance{a.principal, a.entries[at].used}
	entry.used[kind] += bytes
	a.total[kind] += bytes
	copy(a.entries[1:], a.entries[:at])
	a.entries[0] = entry
	return true
}

// repay returns free memory to the allowances. It starts with the most recently used one, because a
// principal that has used up its own cannot be the one that keeps starting and finishing work.
func (a *allowances) repay(kind StateKind, bytes int) {
	for i := 0; i < len(a.entries) && bytes > 0; i++ {
		repaid := min(bytes, a.entries[i].used[kind])
		a.entries[i].used[kind] -= repaid
		a.total[kind] -= repaid
		bytes -= repaid
	}
}
