package api

import (
	"sync"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// shareOf returns how much of a limit one principal may use, which leaves room for the others.
func shareOf(limit int) int { return limit * 3 / 4 }

// limit caps concurrent operations, in total and for each principal. Anonymous callers, whose
// principal is "", can't be told apart and are subject only to the total.
type limit struct {
	max int

	mu          sync.Mutex
	total       int
	byPrincipal map[string]int
}

// enter counts an operation. When the limit is reached, it fails instead of waiting.
func (l *limit) enter(principal string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.total >= l.max:
		return pulsemq.ErrOverloaded.Errorf(
			"too many concurrent requests of this kind (the limit is %d): try again", l.max)
	case principal != "" && l.byPrincipal[principal] >= shareOf(l.max):
		return pulsemq.ErrOverloaded.Errorf(
			"%s has too many concurrent requests of this kind (the limit per user is %d): try again",
			principal, shareOf(l.max))
	case l.byPrincipal == nil:
		l.byPrincipal = map[string]int{}
	}
	l.total++
	l.byPrincipal[principal]++
	return nil
}

func (l *limit) leave(principal string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.total--
	if l.byPrincipal[principal]--; l.byPrincipal[principal] == 0 {
		delete(l.byPrincipal, principal)
	}
}
