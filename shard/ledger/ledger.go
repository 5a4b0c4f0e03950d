package ledger

import (
	"math"
	"time"

	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// StateKind is a kind of state that clients can make grow.
type StateKind uint8

// The ledger admits the kinds up to Schedules. The others have limits of their own, and are only counted.
const (
	Partitions   StateKind = iota // with their topics, segments and indexes
	Producers                     // the sequence numbers of idempotent and transactional producers
	MessageIDs                    // for deduplication
	Transactions                  // open ones, and recently aborted ranges
	Groups                        // with their members and committed offsets
	Jobs                          // the windows of queue groups
	Schedules                     // scheduled messages, recurring schedules and cancellations
	TransactionalIDs
	Tiering
	stateKinds

	admittedKinds = Schedules + 1
)

// shortages says for each kind what has no room, and what helps.
var shortages = [admittedKinds]string{
	Partitions:   "more partitions: use fewer partitions, delete unused topics",
	Producers:    "more producers until the current ones have been idle for 5 minutes: reuse producers and transactional IDs",
	MessageIDs:   "more message IDs: shorten dedup.window.ms",
	Transactions: "more open transactions: keep fewer open, write to fewer partitions in each",
	Groups:       "more groups, consumers or committed offsets: delete unused groups",
	Jobs:         "more queue groups: finish outstanding jobs, delete unused groups",
	Schedules:    "more recurring schedules or cancellations: delete unused schedules",
}

// Usage is the memory of each kind of state, in bytes.
type Usage [stateKinds]int

// Total returns the memory of all kinds.
func (u *Usage) Total() (bytes int) {
	for _, n := range u {
		bytes += n
	}
	return bytes
}

// Ledger accounts for the memory of a shard's state. See ADR 10.
//
// Only a leader asks the ledger, and only before it appends. What is in a log is counted, but never
// rejected. Only a move releases memory. Otherwise, the shard regularly counts what its parts hold, and that
// count replaces all earlier reservations.
//
// The zero value admits everything.
type Ledger struct {
	// These are not state, and come straight from the node's pool.
	Slabs           PoolSlabs
	DelayedMessages memory.Budget
	ReplicaCopies   memory.Budget

	node    *StateMemory
	used    Usage
	budgets [stateKinds]memory.Budget
	errors  [admittedKinds]*proto.Error

	allowances allowances
	settled    Usage // what was charged at the last count
	before     Usage // what was used when the current count began
	subscribed int   // see ReserveSubscription

	heap                    memory.Budget
	lent, tiering, listable int // this shard's part of the node's counters

	added    int  // since the last count
	wanted   int  // the largest request that was rejected since the last count
	urgent   bool // the next count should not wait for its usual time
	rejected bool // since the last count
	// fullUntil is the monotonic time until which the last rejection is reported.
	fullUntil int64
}

const (
	// The memory is short once less than 1/shortShare of it is free. Eviction then frees twice as much.
	shortShare = 16
	// A rejected request makes the memory short only while less than 1/wantedShare of it is free.
	wantedShare = 2
	// A count is urgent once the growth since the last one exceeds 1/urgentShare of the room.
	urgentShare = 4
	// fullTime is how long Full is true after a rejection.
	fullTime = 5 * time.Minute
)

// Limit makes the ledger use a node's memory. With nil, it stays unlimited.
func (l *Ledger) Limit(node *StateMemory) {
	if l.node = node; node == nil {
		return
	}
	for kind, text := range shortages {
		l.budgets[kind] = node.shared.Budget(memory.State)
		l.budgets[kind].Guaranteed = l.guaranteed()
		l.errors[kind] = mail.Overloaded("the broker has no memory for " + text + ", or raise memory.limit")
		l.errors[kind].Limit = uint64(node.plan.State) // so that a batch is rejected instead of delayed
	}
	l.budgets[Tiering] = node.shared.Budget(memory.State)
	l.budgets[Tiering].Guaranteed = (node.plan.Tiering - node.plan.TieringInState) / node.shards
	l.heap, l.Slabs.budget = node.heap.Budget(memory.State), node.heap.Budget(memory.Slabs)
	l.DelayedMessages, l.ReplicaCopies = node.heap.Budget(memory.DelayedMessages), node.heap.Budget(memory.ReplicaCopies)
}

// Limited reports whether the ledger has a limit.
func (l *Ledger) Limited() bool { return l.node != nil }

func (l *Ledger) guaranteed() int { return l.node.plan.State / memory.StateKindShare / l.node.shards }

// Share returns this shard's even part of the node's memory for state, or 0 if there is no limit.
func (l *Ledger) Share() int {
	if l.node == nil {
		return 0
	}
	return l.node.plan.State / l.node.shards
}

// TieringBytes returns what a shard is charged while it has a tiered partition.
func (l *Ledger) TieringBytes() int {
	if l.node == nil {
		return 0
	}
	return l.node.plan.Tiering / l.node.shards
}

// Used returns the memory of a kind.
func (l *Ledger) Used(kind StateKind) int { return l.used[kind] }

// Room returns how much a kind can still grow. It is negative while the node has too much state.
func (l *Ledger) Room(kind StateKind) int { return l.budgets[kind].Limit() - l.charged(kind) }

// charged returns the memory of a kind that counts toward the limit.
func (l *Ledger) charged(kind StateKind) int { return l.used[kind] - l.allowances.total[kind] }

// roomFor returns how much state of a class the ledger would admit now.
func (l *Ledger) roomFor(kind StateKind, class StateClass) int {
	room := l.Room(kind) - l.margin(class)
	if l.poolRoom(class) < 0 {
		return min(-class.following, room)
	}
	return room
}

// poolRoom returns how much state of a class the node's pool could pay for at the last count. The pool never
// stops a rebalance, because that error would be fatal to a Kafka consumer. It stops new members instead.
func (l *Ledger) poolRoom(class StateClass) int {
	if l.node == nil || class.overdraftHalves == Rebalance.overdraftHalves {
		return math.MaxInt
	}
	return l.node.heap.StateRoom(l.node.plan.State / memory.StateOverdraftShare * class.overdraftHalves / 2)
}

// takeAllowance charges the current principal's allowance, and reports whether it had room.
func (l *Ledger) takeAllowance(kind StateKind, bytes int) bool {
	return l.allowances.take(kind, bytes, l.Share()/memory.StateAllowanceShare)
}

// Reserve admits state if there is room for its class, or in the principal's allowance.
func (l *Ledger) Reserve(kind StateKind, bytes int, class StateClass) *proto.Error {
	if l.roomFor(kind, class) < bytes {
		if l.Reject(bytes + l.margin(class)); !l.takeAllowance(kind, bytes) {
			return l.errors[kind]
		}
	}
	l.Add(kind, bytes)
	return nil
}

// ReserveSubscription returns an error if there is no memory for another partition in a subscription.
// Subscriptions have some memory of their own, so that consumers can connect to a full broker. Beyond
// that, they count as groups.
func (l *Ledger) ReserveSubscription(bytes int) *proto.Error {
	if l.subscribed+bytes <= l.Share()/memory.StateSubscribedShare {
		return nil
	}
	return l.Reserve(Groups, bytes, NewState)
}

// AddSubscribed records that subscriptions have grown or shrunk.
func (l *Ledger) AddSubscribed(bytes int) { l.subscribed += bytes }

// Subscribed returns the memory of all subscriptions.
func (l *Ledger) Subscribed() int { return l.subscribed }

// Reject records that there was no room for some bytes, so that the shard soon evicts what it can.
func (l *Ledger) Reject(bytes int) {
	l.wanted, l.rejected = max(l.wanted, bytes), true
	l.want(bytes)
}

// want asks the other nodes to make room for some bytes.
func (l *Ledger) want(bytes int) {
	l.urgent = true
	if l.node != nil && int64(bytes) > l.node.wanted.Load() {
		l.node.wanted.Store(int64(bytes))
	}
}

// mostWanted returns the largest request that this shard or another node has recently rejected.
func (l *Ledger) mostWanted() int { return max(l.wanted, int(l.node.peersWanted.Load())) }

// Add records growth that cannot be rejected, or that the caller has checked against Room.
func (l *Ledger) Add(kind StateKind, bytes int) {
	l.used[kind] += bytes
	l.budgets[kind].Set(l.charged(kind))
	// Much of the growth may be over already, and other leaders may be using the same room.
	l.added += bytes
	l.urgent = l.urgent || l.added > min(l.Room(kind), l.poolRoom(NewState))/urgentShare
}

// Urgent reports whether the shard should count its state as soon as it can afford to.
func (l *Ledger) Urgent() bool { return l.urgent }

// Short reports whether the node's shards should evict what they can.
func (l *Ledger) Short() bool {
	return l.node != nil && l.node.Free() < max(l.node.plan.State/shortShare, min(l.mostWanted(), l.node.plan.State/wantedShare))
}

// Excess returns how much of a kind the shard should evict to end a shortage.
func (l *Ledger) Excess(kind StateKind) int {
	state := l.node.plan.State
	return min(l.used[kind]-l.guaranteed(), max(2*state/shortShare, l.mostWanted())-max(0, l.node.Free()))
}

// BeginCount is called when the shard begins to count its state.
func (l *Ledger) BeginCount() { l.before = l.used }

// AddGrowth adds what was admitted during a count to its result, because the count may already have
// passed those partitions. It reports whether anything was admitted.
func (l *Ledger) AddGrowth(counted *Usage) bool {
	for kind := range counted {
		counted[kind] += max(0, l.used[kind]-l.before[kind])
	}
	return l.used != l.before
}

// Set replaces the usage of all kinds with a new count.
func (l *Ledger) Set(counted *Usage) {
	free := min(l.subscribed, l.Share()/memory.StateSubscribedShare)
	if l.used = *counted; l.node == nil {
		return
	}
	l.used[Groups] += l.subscribed - free
	for kind := range stateKinds {
		// Growth since the last count stays with the allowances, unless the memory is no longer short.
		l.allowances.repay(kind, l.settled[kind]-l.charged(kind))
		l.budgets[kind].Set(l.charged(kind))
		l.allowances.repay(kind, l.Room(kind)-l.Share()/shortShare)
		l.settled[kind] = l.charged(kind)
		l.budgets[kind].Set(l.settled[kind])
	}
	n, total := l.node, l.used.Total()+free
	lent := min(max(0, total-n.plan.StateInPool/n.shards), n.plan.IngestLendable/n.shards)
	l.heap.Set(total - lent)
	n.lent.Add(int64(lent - l.lent))
	n.tiering.Add(int64(l.used[Tiering] - l.tiering))
	listable := l.used[Partitions] + l.used[Groups] + l.used[TransactionalIDs]
	n.heap.AddListable(listable - l.listable)
	l.lent, l.tiering, l.listable = lent, l.used[Tiering], listable
}

// EndCount is called when the shard has counted and evicted, at a monotonic time.
func (l *Ledger) EndCount(now int64) {
	// A leader on another node rejects requests on behalf of this one.
	if l.rejected || l.node != nil && l.node.peersWanted.Load() > int64(max(0, l.node.Free())) {
		l.fullUntil = now + int64(fullTime)
	}
	l.added, l.wanted, l.urgent, l.rejected = 0, 0, false, false
}

// Full reports whether the ledger has recently rejected something, or holds more than it would admit.
func (l *Ledger) Full(now int64) bool {
	return l.rejected || l.fullUntil != 0 && now < l.fullUntil || l.node != nil && l.node.Free() <= 0
}
