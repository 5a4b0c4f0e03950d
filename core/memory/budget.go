package memory

import "math"

const (
	unlimited = math.MaxInt / 4

	// Small reservations can exceed a budget's maximum by 1/smallShare of that maximum.
	smallShare = 4
	// A budget that borrows from the pool takes an extra 1/spareLoanShare of its guaranteed amount, so that
	// it doesn't have to adjust its loan for every reservation.
	spareLoanShare = 32
)

// Budget is the memory for one use. It never blocks, and is not safe for concurrent use. The zero value is
// unlimited.
//
// An owner either makes reservations, or measures its total and calls Set.
//
// Invariant: with a pool, Guaranteed + borrowed >= Used().
type Budget struct {
	Size
	large, small int // the sums over all reservations
	borrowed     int
	overdrawn    int // the part of borrowed that came from the overdraft

	pool  *Pool
	use   Use
	rules rules
}

// Account counts the reservations of an authenticated principal in one thread's budgets.
type Account [Uses]int

// Principal says who asks for memory. The zero value is an anonymous client, or the broker itself.
type Principal struct {
	Account *Account
	Admin   bool
}

// Reservation is memory from one budget. The zero value holds nothing.
type Reservation struct {
	account      *Account // is charged for the large part; may be nil
	large, small int
}

// Bytes returns the size of the reservation.
func (r *Reservation) Bytes() int { return r.large + r.small }

// Large reports whether the reservation counts toward its budget's maximum.
func (r *Reservation) Large() bool { return r.large > 0 }

// Reserve adds to a reservation. If there is no memory, it returns false and changes nothing.
func (b *Budget) Reserve(r *Reservation, who Principal, bytes int) bool {
	return b.ReserveSmall(r, bytes) || b.ReserveLarge(r, who, bytes)
}

// ReserveLarge is like Reserve, without the exception for small amounts. It is for a client that can have many
// reservations at once.
func (b *Budget) ReserveLarge(r *Reservation, who Principal, bytes int) bool {
	if overdraft, ok := b.admit(who, bytes); !ok || !b.borrow(bytes, overdraft) {
		if !b.admitAlone() {
			return false
		}
		if b.pool != nil {
			b.addOverdrawn(max(0, bytes-max(0, b.pool.Free())))
		}
	}
	b.Charge(r, who, bytes)
	return true
}

// ReserveSmall is like Reserve, but succeeds only for a small amount. An owner that queues its requests calls it
// first, so that small ones don't wait for large ones.
func (b *Budget) ReserveSmall(r *Reservation, bytes int) bool {
	total := r.small + bytes
	essential := b.Essential(total) && (b.rules.perClient || b.Essential(b.small+bytes))
	if !essential && bytes > 0 &&
		(total > b.rules.small || b.small+bytes > b.max()/smallShare || !b.borrow(bytes, smallOverdraft)) {
		return false
	}
	r.small += bytes
	b.small += bytes
	b.settle()
	return true
}

// Fits reports whether ReserveLarge would succeed.
func (b *Budget) Fits(who Principal, bytes int) bool {
	overdraft, ok := b.admit(who, bytes)
	return ok && b.Used()+bytes <= b.available(overdraft) || b.admitAlone()
}

// admit applies the budget's maximum and the principal's share. It returns how far the reservation may overdraw.
func (b *Budget) admit(who Principal, bytes int) (overdraft eighths, ok bool) {
	most, held := b.max(), 0
	if who.Account != nil {
		held = who.Account[b.use]
	}
	switch {
	case who.Admin && held+bytes <= b.rules.admin.of(most):
		return adminOverdraft, true
	case b.large+bytes > most:
		return noOverdraft, false
	case who.Account != nil && held+bytes <= b.rules.principal.of(most):
		return principalOverdraft, true
	case b.large+bytes <= b.rules.anyone.of(most):
		return anyoneOverdraft, true
	case held > 0: // leave room for others even if the pool is nearly empty
		most = b.Limit()
	}
	return noOverdraft, held+bytes <= most-b.rules.leave.of(most)
}

func (b *Budget) admitAlone() bool {
	return b.rules.alone && b.large == 0 && (b.pool == nil || b.pool.overdraftLeft(adminOverdraft) >= 0)
}

// Charge adds memory that is already allocated to a reservation. If there is no room, later reservations fail
// until it has been released.
func (b *Budget) Charge(r *Reservation, who Principal, bytes int) {
	if r.large == 0 {
		r.account = who.Account
	}
	b.addLarge(r, bytes)
	b.settle()
}

// Shrink returns part of a reservation, or all of it if it has less.
func (b *Budget) Shrink(r *Reservation, bytes int) {
	large := min(bytes, r.large)
	small := min(bytes-large, r.small)
	if large > 0 {
		b.addLarge(r, -large)
	}
	r.small -= small
	b.small -= small
	b.settle()
}

// Release returns a reservation and empties it.
func (b *Budget) Release(r *Reservation) {
	if bytes := r.Bytes(); bytes > 0 {
		b.Shrink(r, bytes)
	}
}

func (b *Budget) addLarge(r *Reservation, bytes int) {
	r.large += bytes
	b.large += bytes
	if r.account != nil {
		r.account[b.use] += bytes
	}
}

// Set records the total of an owner that makes no reservations. The owner keeps it within Limit.
func (b *Budget) Set(bytes int) {
	if bytes > b.Guaranteed && bytes <= b.rules.overdrawTo {
		b.borrow(bytes-b.large, smallOverdraft)
	}
	b.large = bytes
	b.settle()
}

// Used returns the memory that is in use.
func (b *Budget) Used() int { return b.large + b.small }

// Limit returns the most that the budget could use now. While the pool is overdrawn, that
// can be less than it uses, and an owner that can free memory should.
func (b *Budget) Limit() int {
	bytes := b.available(noOverdraft)
	switch {
	case b.rules.half:
		return max(b.rules.essential, min(b.max(), bytes/2))
	case bytes < b.rules.overdrawTo:
		bytes = min(b.rules.overdrawTo, b.available(smallOverdraft))
	}
	return min(b.max(), bytes)
}

// ReservationMax returns the most that one request, or one principal, can reserve.
func (b *Budget) ReservationMax() int { return b.max() - b.rules.leave.of(b.max()) }

// EstimateMax returns the most to reserve for work whose size is not known yet. Anyone can get that much from an
// idle budget, even if the pool is empty.
func (b *Budget) EstimateMax() int {
	bytes := b.rules.anyone.of(b.max())
	if b.pool != nil {
		return min(bytes, anyoneOverdraft.of(b.pool.plan.Overdraft))
	}
	return bytes
}

// Essential reports whether a client can always have that much.
func (b *Budget) Essential(bytes int) bool { return bytes <= b.rules.essential }

// Transient reports whether the owner may use that much without a reservation until it turns to other work.
func (b *Budget) Transient(bytes int) bool { return bytes <= b.rules.transient }

// SmallMax returns the size up to which a reservation for a use is small.
func SmallMax(use Use) int { return table[use].small }

func (b *Budget) max() int {
	if b.Max == 0 {
		return unlimited
	}
	return b.Max
}

// available returns the most that the pool can pay for, including what the budget already uses.
func (b *Budget) available(overdraft eighths) int {
	if b.pool == nil {
		return unlimited
	}
	if overdraft == noOverdraft {
		return b.Guaranteed + max(0, b.borrowed+b.pool.Free())
	}
	return b.Guaranteed + max(b.needed(), b.borrowed+b.pool.Free()) + max(0, b.pool.overdraftLeft(overdraft))
}

// needed returns the least that the budget must have borrowed.
func (b *Budget) needed() int { return max(0, b.Used()-b.Guaranteed) }

// borrow makes sure that the budget can pay for some more bytes.
func (b *Budget) borrow(bytes int, overdraft eighths) bool {
	// A spare amount may have been taken from an empty pool, for memory that couldn't be rejected.
	if b.borrowed > b.needed() && b.pool.Free() < 0 {
		b.setLoan(b.needed())
	}
	if more := b.Used() + bytes - b.Guaranteed - b.borrowed; more > 0 && b.pool != nil {
		overdrawn, ok := b.pool.lend(b.use, more, overdraft)
		if !ok {
			return false
		}
		b.borrowed += more
		b.overdrawn += overdrawn
	}
	return true
}

// settle borrows or repays after a change.
func (b *Budget) settle() {
	if b.borrowed > 0 || b.large+b.small > b.Guaranteed {
		b.adjustLoan()
	}
}

// adjustLoan keeps a little more than the budget needs, so that small changes don't write to the shared counter.
func (b *Budget) adjustLoan() {
	needed, spare := b.needed(), 0
	if needed > 0 {
		spare = b.Guaranteed / spareLoanShare
	}
	if b.pool != nil && (b.borrowed < needed || b.borrowed > needed+2*spare) {
		b.setLoan(needed + spare)
	}
}

func (b *Budget) setLoan(bytes int) {
	if repaid := min(b.overdrawn, b.borrowed-bytes); repaid > 0 {
		b.addOverdrawn(-repaid)
	}
	b.pool.charge(b.use, bytes-b.borrowed)
	b.borrowed = bytes
}

func (b *Budget) addOverdrawn(bytes int) {
	b.overdrawn += bytes
	b.pool.overdrawn.Add(int64(bytes))
}
