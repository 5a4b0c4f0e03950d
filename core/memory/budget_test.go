package memory

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func poolWith(use Use, size Size, bytes, overdraft int) *Pool {
	plan := Plan{Pool: bytes, Overdraft: overdraft}
	plan.Budgets[use] = size
	return NewPool(plan)
}

func user() Principal  { return Principal{Account: new(Account)} }
func admin() Principal { return Principal{Account: new(Account), Admin: true} }

// fill makes reservations of one size until one is rejected, and returns their total.
func fill(b *Budget, who Principal, each int) (bytes int) {
	for b.Reserve(new(Reservation), who, each) {
		bytes += each
	}
	return bytes
}

func TestBudgetsShareAPool(t *testing.T) {
	pool := poolWith(Unsent, Size{Guaranteed: 10}, 100, 50)
	a, b := pool.Budget(Unsent), pool.Budget(Unsent)
	if a.Set(90); fill(&b, user(), 1) != 30 || a.Limit() != 90 {
		t.Fatalf("want exactly the pool to be lent: the limits are %d and %d", a.Limit(), b.Limit())
	}
	if a.Set(200); b.Limit() != 10 || pool.StateRoom(0) >= 0 {
		t.Errorf("the limit is %d while the pool is overdrawn, want the guaranteed 10", b.Limit())
	}
	if a.Set(0); b.Limit() != 110 {
		t.Errorf("the limit is %d after the pool was repaid, want 110", b.Limit())
	}
}

func TestEachKindOfClientLeavesSomeOverdraftForTheNext(t *testing.T) {
	for _, forced := range []int{10 * mib, 100 * mib} {
		pool := poolWith(APIResponses, Size{Max: 64 * mib}, 10*mib, 8*mib)
		others, b := pool.Budget(SmallRequests), pool.Budget(APIResponses)
		others.Set(forced)
		got := []int{fill(&b, Principal{}, mib), fill(&b, user(), mib), fill(&b, Principal{}, 32*kib), fill(&b, admin(), mib)}
		if want := []int{4 * mib, 2 * mib, mib, mib}; !slices.Equal(got, want) {
			t.Errorf("with %d bytes that could not be rejected: got %v, want %v", forced, got, want)
		}
		if small := pool.Budget(SmallRequests); !small.Reserve(new(Reservation), Principal{}, 4*kib) {
			t.Error("a heartbeat was rejected")
		}
	}
}

func TestSharesOfAFullBudget(t *testing.T) {
	b := poolWith(APIBodies, Size{Max: 32 * mib}, 1<<30, 0).Budget(APIBodies)
	got := []int{fill(&b, user(), mib), fill(&b, user(), mib), fill(&b, user(), mib), fill(&b, user(), 128*kib), fill(&b, admin(), mib)}
	if want := []int{24 * mib, 8 * mib, 0, 8 * mib, 24 * mib}; !slices.Equal(got, want) {
		t.Errorf("three users, small requests and an administrator got %v, want %v", got, want)
	}
}

func TestPrincipalsKeepAQuarterWhenThePoolIsEmpty(t *testing.T) {
	b := poolWith(APIBodies, Size{Max: 8 * mib}, 0, 8*mib).Budget(APIBodies)
	if first, second := fill(&b, user(), mib), fill(&b, user(), mib); first != 2*mib || second != 2*mib {
		t.Errorf("got %d and %d bytes, want a quarter of the budget each", first, second)
	}
}

func TestKafkaConnectionsSurviveAnEmptyPool(t *testing.T) {
	pool := poolWith(KafkaInput, Size{Guaranteed: mib}, 0, 4*mib)
	a, b := pool.Budget(KafkaInput), pool.Budget(KafkaInput)
	if a.Set(a.Limit()); a.Used() != 4*mib || b.Limit() != mib+mib/2 {
		t.Errorf("two reactors get %d and %d bytes, want them to share 7/8 of the overdraft", a.Used(), b.Limit())
	}
}

func TestEssentialAmountsDoNotPayForOtherRequests(t *testing.T) {
	b := poolWith(Requests, Size{Guaranteed: mib, Max: 16 * mib}, 0, 0).Budget(Requests)
	fill(&b, Principal{}, 64*kib)
	b.Reserve(new(Reservation), Principal{}, 4*kib)
	for range 1000 {
		var commit Reservation
		b.Reserve(&commit, Principal{}, 4*kib)
		b.Release(&commit)
		b.ReserveLarge(new(Reservation), Principal{}, 16*kib)
	}
	if b.Used() != mib+4*kib {
		t.Errorf("requests got %d bytes from an empty pool, want only the guaranteed amount and one commit", b.Used())
	}

	input := poolWith(KafkaInput, Size{Guaranteed: mib}, 0, 0).Budget(KafkaInput)
	if input.Set(mib + 8*kib); input.Limit() != input.Used() {
		t.Errorf("the limit is %d bytes, want no more than the %d that are in use", input.Limit(), input.Used())
	}
}

func TestEveryBudgetRepaysThePool(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for use := range Uses {
		pool := poolWith(use, Size{Guaranteed: mib, Max: 16 * mib}, 4*mib, 4*mib)
		b, principals := pool.Budget(use), []Principal{{}, user(), admin()}
		var held [30]Reservation
		for range 10_000 {
			r, bytes := &held[random.IntN(len(held))], random.IntN(1<<random.IntN(23))
			if random.IntN(2) == 0 {
				b.Reserve(r, principals[random.IntN(len(principals))], bytes)
			} else {
				b.Shrink(r, bytes)
			}
			if b.Used() > mib+pool.Borrowed(use) || pool.Free()+pool.Borrowed(use) != 4*mib {
				t.Fatalf("%v: %d bytes are used, %d borrowed and %d free", use, b.Used(), pool.Borrowed(use), pool.Free())
			}
		}
		for i := range held {
			b.Release(&held[i])
		}
		if b.Used() != 0 || pool.Free() != 4*mib || pool.overdrawn.Load() != 0 ||
			principals[1].Account[use] != 0 || principals[2].Account[use] != 0 {
			t.Errorf("%v: %d bytes are used and %d free after the last release", use, b.Used(), pool.Free())
		}
	}
}

func TestSmallChangesDoNotTouchThePool(t *testing.T) {
	pool := poolWith(Unsent, Size{Guaranteed: mib}, 8*mib, 0)
	b := pool.Budget(Unsent)
	b.Set(2 * mib)
	free := pool.Free()
	for _, change := range []int{512, -512, 16 * kib, -16 * kib} {
		if b.Set(2*mib + change); pool.Free() != free {
			t.Errorf("a change of %d bytes wrote to the pool", change)
		}
	}
}

func TestAClaimWaitsForARelease(t *testing.T) {
	s := poolWith(APIBodies, Size{Max: 8 * mib}, 1<<30, 0).Shared(APIBodies)
	first, second := s.Claim("a", nil), s.Claim("b", nil)
	if !first.Reserve(100*mib) || first.Bytes() != 6*mib || second.Await(t.Context(), 3*mib, 0) {
		t.Fatalf("the claims have %d and %d bytes, want one whole share", first.Bytes(), second.Bytes())
	}
	go first.Release()
	if !second.Await(t.Context(), 3*mib, time.Minute) {
		t.Fatal("the released memory was not granted")
	}
	if second.Release(); s.Used() != 0 || len(s.accounts) != 0 {
		t.Errorf("%d bytes and %d accounts are left", s.Used(), len(s.accounts))
	}
}

func TestGrowRaisesItsLimitWhileThereIsMemory(t *testing.T) {
	pool := poolWith(Decompression, Size{Guaranteed: 4 * mib, Max: 24 * mib}, 20*mib, 0)
	s, other := pool.Shared(Decompression), pool.Budget(Slabs)
	expand := func(size int) string {
		var limits []int
		finished := s.Grow(func(bytesMax int) bool {
			limits = append(limits, bytesMax/mib)
			return size*mib > bytesMax
		})
		return fmt.Sprint(limits, finished)
	}
	got := []string{expand(1), expand(5), expand(25)}
	other.Set(10 * mib)
	got = append(got, expand(5), expand(15))
	want := []string{"[1] true", "[1 4 16] true", "[1 4 16 24] true", "[1 4 14] true", "[1 4 14] false"}
	if !slices.Equal(got, want) || pool.Borrowed(Decompression) != 0 {
		t.Errorf("got %q, want %q and a repaid pool", got, want)
	}
}

func TestOnlyOneWorkerDecompressesWithoutMemory(t *testing.T) {
	b := NewPool(Plan{}).Budget(Decompression)
	if got := fill(&b, Principal{}, mib); got != mib {
		t.Errorf("%d bytes were granted, want one first attempt", got)
	}
}

func BenchmarkSmallReservation(b *testing.B) {
	budget := poolWith(SmallRequests, Size{Guaranteed: mib, Max: 16 * mib}, 0, 0).Budget(SmallRequests)
	var r Reservation
	for b.Loop() {
		budget.ReserveSmall(&r, 2*kib)
		budget.Shrink(&r, 2*kib)
	}
}
