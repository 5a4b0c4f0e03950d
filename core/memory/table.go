package memory

// Use is a use of the heap, and selects a row of the table.
type Use uint8

// The table describes each use.
const (
	Requests Use = iota
	SmallRequests
	Subscriptions
	KafkaInput
	KafkaWatches
	Unsent
	Decompression
	Compaction
	DelayedMessages
	ReplicaCopies
	AdminConnections
	APICallers
	APIBodies
	APIResponses
	APIReaders
	APILeases
	APIReplays
	APIBatches
	Connections
	Slabs
	State

	// Uses is the number of uses.
	Uses
)

func (u Use) String() string { return table[u].name }

// scope says how many of something a process has.
type scope uint8

const (
	perProcess scope = iota
	perReactor
	perShard
)

// eighths is a fraction.
type eighths uint8

func (e eighths) of(bytes int) int { return bytes/8*int(e) + bytes%8*int(e)/8 }

// These say how far each kind of reservation can draw on the overdraft. Each leaves some for the next.
const (
	noOverdraft        eighths = 0
	anyoneOverdraft    eighths = 4
	principalOverdraft eighths = 6
	smallOverdraft     eighths = 7
	adminOverdraft     eighths = 8
)

// row describes one use.
type row struct {
	name, whenFull string // for the sizing guide

	// A use has a budget in each instance of its scope. The maximum is 1/limitShare of the instance's part of
	// memory.limit, but at least atLeast, and at least sendBuffers times network.send-buffer-max. A use without
	// a maximum is only counted.
	scope                            scope
	limitShare, atLeast, sendBuffers int
	// guaranteed is what the budget has without borrowing. Plan.Guarantee scales it to the heap.
	guaranteed int

	rules
}

// rules decide whether a reservation is granted. The fractions are of the budget's maximum.
type rules struct {
	// leave is what one principal must leave for the others.
	leave eighths

	// Anyone can overdraw while the budget uses less than the anyone fraction. An authenticated principal can
	// while its own reservations are within the principal fraction. An administrator can within the admin
	// fraction, even if the budget is full.
	anyone, principal, admin eighths

	// A reservation of up to small bytes can overdraw, and doesn't count toward the maximum or a principal's
	// share. Such reservations can add a quarter to the maximum.
	small int
	// The budget always grants essential bytes: once, or with perClient to each connection or partition.
	essential int
	perClient bool
	// transient is what a thread may use without asking, if it is done with it before it does other work.
	transient int

	// overdrawTo is the total up to which an owner that makes no reservations can overdraw like a small one.
	overdrawTo int
	// alone grants the budget's only reservation whatever its size, unless the overdraft is used up.
	alone bool
	// half limits the budget to half of the memory that it could borrow.
	half bool
}

const (
	kib = 1 << 10
	mib = 1 << 20
)

var table = [Uses]row{
	Requests: {
		name:     "Kafka requests, and requests above 4 KiB on the client port",
		whenFull: "Requests get `OVERLOADED`. Kafka requests wait, and their connection closes after 30 seconds.",
		scope:    perReactor, limitShare: 8, atLeast: 16 * mib, guaranteed: 2 * mib,
		// The essential amount is for Kafka connections, which serve one request at a time and can't be told to retry.
		rules: rules{leave: 2, anyone: 3, principal: 2, admin: 2, essential: 32 * kib, perClient: true, transient: 512 * kib},
	},
	SmallRequests: {
		name:     "Other requests on the client port",
		whenFull: "Requests get `OVERLOADED`.",
		scope:    perReactor, limitShare: 16, atLeast: 16 * mib, guaranteed: 1 * mib,
		rules: rules{leave: 2, principal: 2, admin: 2, small: 16 * kib, essential: 4 * kib, perClient: true},
	},
	Subscriptions: {
		name:     "Subscriptions, 1 KiB each, and the state of Kafka producers and share consumers",
		whenFull: "New subscriptions get `OVERLOADED`. Share consumers get fewer records, or wait for a new session. An evicted producer can't continue its sequence.",
		scope:    perReactor, limitShare: 8, atLeast: 16 * mib,
		rules: rules{leave: 2, anyone: 1, principal: 1, admin: 1, essential: 2 * kib, perClient: true},
	},
	KafkaInput: {
		name:     "Arriving and queued Kafka requests",
		whenFull: "The user that has the most loses connections.",
		scope:    perReactor, atLeast: 64 * mib, guaranteed: 2 * mib,
		rules: rules{essential: 8 * kib, perClient: true, overdrawTo: 4 * mib},
	},
	KafkaWatches: {
		name:     "Partitions that Kafka consumers wait on, about 1 KiB each",
		whenFull: "The broker polls them every 100 ms.",
		scope:    perReactor, limitShare: 3, atLeast: 96 * mib,
		rules: rules{leave: 2, anyone: 1, principal: 1, essential: 8 * kib, perClient: true},
	},
	Unsent: {
		name:     "Unread responses",
		whenFull: "The user that has the most loses stalled connections.",
		scope:    perReactor, limitShare: 2, sendBuffers: 4, guaranteed: 4 * mib,
	},
	Decompression: {
		name:     "Decompression for validation, compaction and lookups by time",
		whenFull: "A produced batch gets `OVERLOADED`. A lookup returns the start of its batch.",
		atLeast:  64 * mib, guaranteed: 4 * mib,
		rules: rules{small: 1 * mib, essential: 1 * mib},
	},
	Compaction: {
		name:     "Compaction keys",
		whenFull: "A pass compacts less.",
		// The maximum holds about 800,000 keys, and the previous table while it grows.
		scope: perShard, atLeast: 36 * mib, guaranteed: 2 * mib,
		rules: rules{essential: 576 * kib, half: true},
	},
	DelayedMessages: {
		name:     "Delayed messages being delivered",
		whenFull: "Deliveries take turns.",
		scope:    perShard, limitShare: 16,
		rules: rules{small: 512 * kib, essential: 4 * kib, perClient: true, alone: true},
	},
	ReplicaCopies: {
		name:     "Replicas being copied, in pieces of 2 MiB",
		whenFull: "Copies slow down.",
		scope:    perShard, limitShare: 8, atLeast: 64 * mib,
		rules: rules{half: true},
	},
	AdminConnections: {
		name:     "Admin port connections, 64 KiB each",
		whenFull: "A new one replaces one from the busiest address.",
		atLeast:  128 * mib, guaranteed: 4 * mib,
	},
	APICallers: {
		name:     "HTTP API users, 128 KiB each",
		whenFull: "A new one replaces an idle one, or gets 503.",
		atLeast:  32 * mib,
		rules:    rules{admin: 1, small: 2 * mib, essential: 256 * kib},
	},
	APIBodies: {
		name:       "HTTP bodies",
		whenFull:   "Requests get 503. Tails skip messages.",
		limitShare: 8, atLeast: 32 * mib, guaranteed: 6 * mib,
		rules: rules{leave: 2, principal: 2, admin: 6, small: 128 * kib, essential: 16 * kib, perClient: true},
	},
	APIResponses: {
		name:       "HTTP responses being built",
		whenFull:   "Requests get 503.",
		limitShare: 8, atLeast: 32 * mib,
		rules: rules{leave: 2, anyone: 3, principal: 2, admin: 6, small: 512 * kib},
	},
	APIReaders: {
		name:     "HTTP searches and tails, 2 MiB each",
		whenFull: "New ones get 503.",
		atLeast:  32 * mib,
		rules:    rules{leave: 2, anyone: 1, principal: 1, admin: 6},
	},
	APILeases: {
		name:       "Jobs leased over HTTP, 1 KiB each",
		whenFull:   "A lease returns fewer jobs, or gets 503.",
		limitShare: 16, atLeast: 16 * mib,
		rules: rules{leave: 2, anyone: 1, principal: 2},
	},
	APIReplays: {
		name:       "HTTP replays, 6 MiB each",
		whenFull:   "New ones get 503.",
		limitShare: 2,
		rules:      rules{admin: 8},
	},
	APIBatches: {
		name:       "Decompression for the HTTP API",
		whenFull:   "Readers get 503.",
		limitShare: 8, guaranteed: 1 * mib,
	},

	// These have limits of their own. They are counted so that the other budgets give way.
	Connections: {name: "Connections", scope: perReactor},
	Slabs:       {name: "Batches that don't fit in their arena", scope: perShard},
	State:       {name: "State", scope: perShard},
}

// The shards' ledgers divide the memory for state by these numbers. See ADR 10.
const (
	// StateKindShare gives what each kind of state is guaranteed.
	StateKindShare = 64
	// StateHeadroomShare gives the part of its own state that a partition leaves free when it takes more.
	StateHeadroomShare = 8

	// StateOverdraftShare gives how far existing state can grow beyond the limit.
	StateOverdraftShare = 32
	// StateSubscribedShare gives what subscribed partitions have in addition to the limit.
	StateSubscribedShare = 16
	// StateAllowanceShare gives what each of StateAllowances principals has in addition to the limit.
	StateAllowanceShare = 128
	StateAllowances     = 8
)

// StateOverdrafts returns the most that the ledgers admit beyond a limit on state.
func StateOverdrafts(state int) int {
	return state/StateOverdraftShare + state/StateSubscribedShare + state/StateAllowanceShare*StateAllowances
}
