package wake

// A loop sleeps inside one of gnet's callbacks, so neither the loop nor gnet uses its state during
// the sleep. Another thread can borrow that state and write a few responses itself, which takes less
// time than waking the loop (ADR 9).

// The values of Waker.loan.
const (
	loanNone     uint32 = iota // the loop's own thread is running
	loanOffered                // the loop is asleep
	loanTaken                  // another thread is running a turn
	loanRecalled               // and the loop's thread is waiting for that turn to end
)

// AllowInline sets the function that TurnInline runs in place of a kick. It may decline by returning
// false. AllowInline must be called before Enroll.
func (w *Waker) AllowInline(turn func() bool) { w.inline = turn }

// TurnInline runs a turn of a sleeping loop on the calling thread. It never waits for the loop. If
// it returns false, the caller must kick the loop instead.
func (w *Waker) TurnInline() bool {
	if w.state.Load() != 0 || !w.loan.CompareAndSwap(loanOffered, loanTaken) {
		return false
	}
	done := w.inline()
	if !w.loan.CompareAndSwap(loanTaken, loanOffered) {
		w.loan.Store(loanNone)
		futexWake(&w.loan)
	}
	return done
}

// lend lets other threads run turns until reclaim is called.
func (w *Waker) lend() {
	if CanWait && w.inline != nil {
		w.loan.Store(loanOffered)
	}
}

// reclaim takes the loop back, after any inline turn in progress has finished. It waits in the
// kernel, because a pinned goroutine that blocks on a sync.Mutex needs two other threads to resume.
func (w *Waker) reclaim() {
	for !w.loan.CompareAndSwap(loanOffered, loanNone) && w.loan.Load() != loanNone {
		w.loan.CompareAndSwap(loanTaken, loanRecalled)
		futexWait(&w.loan, loanRecalled)
	}
}
