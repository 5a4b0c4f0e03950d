package native

const (
	// windowBytesMin is the flow control window that every connection is guaranteed after its
	// HELLO. It does not count toward the budget for windows, so there is always room for as many
	// connections as network.max-connections allows. A request may exceed the window if nothing
	// else is in flight, and is then limited only by the shard's free memory.
	windowBytesMin = 16 << 10

	// windowGrowth is the factor by which a window grows when it is more than half used. A
	// connection reaches its maximum after five responses, sooner than TCP's window does.
	windowGrowth = 4

	// windowShare limits one connection to an eighth of the budget.
	windowShare = 8

	// When less than 1/windowScarceShare of the budget is free, windows shrink to make room for
	// connections that are becoming busy.
	windowScarceShare = 8

	// A window is resized only if its size would change by more than a quarter, because each change
	// costs a frame or two. To leave room for that slack, the connections' fair shares add up to
	// only three quarters of the budget.
	windowFairShare  = 4
	windowSlackShare = 4
)

// sessionWindow limits the client's bytes in flight. It starts small and grows with use, because
// most connections need little and new ones must find room.
//
// A smaller window is enforced only once the client has read the CREDIT frame that announces it. To
// find out when that is, the broker sends a PING after the CREDIT. It lowers the enforced field
// when the client responds.
type sessionWindow struct {
	bytes    int64 // payload bytes in flight
	granted  int64 // as last announced to the client
	enforced int64 // >= granted; counted in the budget, and exceeding it disconnects
	barrier  uint64
	shrunk   int64 // when the barrier PING was sent
}

// windowBudget limits the sum of a reactor's connection windows, counting only the part of each
// above the minimum.
//
// Invariant: granted <= total.
type windowBudget struct {
	total   int64
	granted int64
	open    int64 // connections with a window
	holders int64 // those with more than the minimum
}

// aboveMinimum returns how much of the budget a window uses.
func aboveMinimum(window int64) int64 { return max(0, window-windowBytesMin) }

// bytes is the sum of all windows.
func (b *windowBudget) bytes() int64 { return b.granted + b.open*windowBytesMin }

// acquire gives a new connection the minimum window.
func (b *windowBudget) acquire() int64 {
	b.open++
	return windowBytesMin
}

// release releases a closed connection's window, which is 0 if it never had one.
func (b *windowBudget) release(window int64) {
	if window > 0 {
		b.change(window, windowBytesMin)
		b.open--
	}
}

// change accounts for a resized window.
func (b *windowBudget) change(from, to int64) {
	b.granted += aboveMinimum(to) - aboveMinimum(from)
	if aboveMinimum(from) > 0 {
		b.holders--
	}
	if aboveMinimum(to) > 0 {
		b.holders++
	}
}

// larger returns a larger window for a connection that needs the given number of bytes. The result
// never exceeds the want argument. It is the current window if there is no room to grow.
func (b *windowBudget) larger(window, needed, want int64) int64 {
	limit := min(want, b.total/windowShare, window+(b.total-b.granted)/2)
	if b.scarce() {
		limit = min(limit, b.fair(want))
	}
	larger := min(limit, windowGrowth*max(window, needed))
	if !worthResizing(larger, window) {
		return window
	}
	return larger
}

// fair returns the window, at most want, that all connections above the minimum could have at once
// while leaving part of the budget free.
func (b *windowBudget) fair(want int64) int64 {
	usable := b.total - b.total/windowFairShare
	return max(windowBytesMin, min(want, b.total/windowShare, usable/max(1, b.holders)))
}

// scarce reports whether windows must shrink.
func (b *windowBudget) scarce() bool { return b.total-b.granted < b.total/windowScarceShare }

// worthResizing reports whether window exceeds fair by enough to justify a resize.
func worthResizing(window, fair int64) bool { return window > fair+fair/windowSlackShare }
