package memory

import (
	"context"
	"sync"
	"time"
)

// retryInterval is how often a waiting claim checks whether other budgets have repaid the pool.
const retryInterval = 50 * time.Millisecond

// Shared is a Budget for goroutines that may block, such as HTTP handlers and workers. It is safe for
// concurrent use.
type Shared struct {
	mu       sync.Mutex
	budget   Budget
	accounts map[string]*Account // of the principals that have a large reservation
	freed    chan struct{}       // closed by the next release; nil if nobody waits
}

// Shared returns an empty shared budget for a use.
func (p *Pool) Shared(use Use) *Shared {
	return &Shared{budget: p.Budget(use), accounts: map[string]*Account{}}
}

// Max returns the budget's maximum.
func (s *Shared) Max() int { return s.budget.max() }

// EstimateMax is like Budget.EstimateMax.
func (s *Shared) EstimateMax() int { return s.budget.EstimateMax() }

// Used returns the memory that is in use.
func (s *Shared) Used() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.budget.Used()
}

func (s *Shared) room() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.budget.Limit() - s.budget.Used()
}

// Claim is a reservation in a shared budget. One goroutine at a time may use it.
type Claim struct {
	shared      *Shared
	reservation Reservation
	principal   string
	isAdmin     func() bool
}

// Claim returns an empty claim for a principal, which is "" for an anonymous client or the broker itself. The
// claim calls isAdmin only when memory is short. It may be nil.
func (s *Shared) Claim(principal string, isAdmin func() bool) Claim {
	return Claim{shared: s, principal: principal, isAdmin: isAdmin}
}

// Bytes returns the size of the claim.
func (c *Claim) Bytes() int { return c.reservation.Bytes() }

// Reserve is like Budget.Reserve. A first amount above a principal's share takes the whole share, so that any one
// request can succeed.
func (c *Claim) Reserve(bytes int) bool { return c.try(bytes) == nil }

// Await is like Reserve, but waits for memory until a timeout or the end of the context.
func (c *Claim) Await(ctx context.Context, bytes int, timeout time.Duration) bool {
	freed := c.try(bytes)
	if freed == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for ; freed != nil; freed = c.try(bytes) {
		select {
		case <-freed:
		case <-time.After(retryInterval):
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// try reserves and returns nil, or returns a channel that is closed when there may be room.
func (c *Claim) try(bytes int) (freed <-chan struct{}) {
	if freed = c.tryAs(false, bytes); freed != nil && c.isAdmin != nil && c.isAdmin() {
		return c.tryAs(true, bytes)
	}
	return freed
}

func (c *Claim) tryAs(admin bool, bytes int) (freed <-chan struct{}) {
	s := c.shared
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.budget.ReserveSmall(&c.reservation, bytes) {
		return nil
	}
	if !c.reservation.Large() {
		bytes = min(bytes, s.budget.ReservationMax())
	}
	defer c.dropEmptyAccount()
	if s.budget.ReserveLarge(&c.reservation, Principal{c.account(), admin}, bytes) {
		return nil
	}
	if s.freed == nil {
		s.freed = make(chan struct{})
	}
	return s.freed
}

// Charge is like Budget.Charge.
func (c *Claim) Charge(bytes int) {
	s := c.shared
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.budget.ReserveSmall(&c.reservation, bytes) {
		s.budget.Charge(&c.reservation, Principal{Account: c.account()}, bytes)
	}
}

// Keep returns whatever the claim has above the given amount.
func (c *Claim) Keep(bytes int) {
	if c.Bytes() <= bytes {
		return
	}
	s := c.shared
	s.mu.Lock()
	defer s.mu.Unlock()
	large := c.reservation.Large()
	s.budget.Shrink(&c.reservation, c.Bytes()-bytes)
	if c.dropEmptyAccount(); large && s.freed != nil {
		close(s.freed)
		s.freed = nil
	}
}

// Release returns all of the claim's memory.
func (c *Claim) Release() { c.Keep(0) }

// account requires the lock.
func (c *Claim) account() *Account {
	accounts := c.shared.accounts
	if c.principal != "" && accounts[c.principal] == nil {
		accounts[c.principal] = new(Account)
	}
	return accounts[c.principal]
}

// dropEmptyAccount requires the lock.
func (c *Claim) dropEmptyAccount() {
	if a := c.shared.accounts[c.principal]; a != nil && a[c.shared.budget.use] == 0 {
		delete(c.shared.accounts, c.principal)
	}
}

// Grow runs work whose size is unknown until it is done, such as decompression. It starts with the use's essential
// amount, and tries up to four times as much for as long as the work needs more, up to the maximum. It returns
// false if it had to stop earlier because the memory is in use. A nil or unlimited budget offers the
// table's maximum for Decompression at once.
func (s *Shared) Grow(work func(bytesMax int) (needsMore bool)) bool {
	if s == nil || s.budget.Max == 0 {
		work(table[Decompression].atLeast)
		return true
	}
	claim, bytes := s.Claim("", nil), s.budget.rules.essential
	for !claim.Reserve(bytes) { // another goroutine has the essential amount
		time.Sleep(time.Millisecond)
	}
	for {
		needsMore := work(bytes)
		if claim.Release(); !needsMore || bytes >= s.Max() {
			return true
		}
		previous := bytes
		if bytes = min(4*bytes, s.room()); bytes <= previous || !claim.Reserve(bytes) {
			return false
		}
	}
}
