package api

import (
	"context"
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

// reserveOf returns how many operations above a limit are allowed for administrators.
func reserveOf(limit int) int { return max(1, limit/8) }

// enterAs is like enter, but lets an administrator in when other principals have used up the limit.
func (l *limit) enterAs(ctx context.Context, c *caller) error {
	err := l.enter(c.principal)
	if err != nil && l.useReserve(c.principal, 0) && c.administers(ctx) && l.useReserve(c.principal, 1) {
		return nil
	}
	return err
}

// useReserve counts n operations if the administrators' reserve has room for a principal.
func (l *limit) useReserve(principal string, n int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.total >= l.max+reserveOf(l.max) || l.byPrincipal[principal] >= reserveOf(l.max) {
		return false
	}
	if n > 0 {
		l.total += n
		l.byPrincipal[principal] += n
	}
	return true
}

// administers asks the broker whether the caller has the secure permission.
func (c *caller) administers(ctx context.Context) bool {
	if c.principal == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, requestTime/3)
	defer cancel()
	described, err := c.Admin().DescribeCaller(ctx)
	return err == nil && described.Complete
}

func (l *limit) leave(principal string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.total--
	if l.byPrincipal[principal]--; l.byPrincipal[principal] == 0 {
		delete(l.byPrincipal, principal)
	}
}
