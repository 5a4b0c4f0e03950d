// Package window tracks a queue group's progress in one partition: which records are settled
// (finished), which can be leased, and how often each was delivered. It is a pure state machine
// (docs/adr/0019-queues.md) with no access to clocks, disks or workers.
//
//	           low                              high
//	 settled    | some settled, some not         |  never leased
//	------------+--------------------------------+---------------
//	            |<--- a Window holds these ----->|
//
// A window keeps 24 bytes for each unsettled record (slot.go), so it can hold a million waiting
// records (docs/adr/0019-queues.md).
//
// Each record has a durable state. Only stored Ops change it, in log order, so a replay reaches the
// same state. A record also has an in-memory mark, which shows who leases it and until when, or
// that an op for it is being written. Only the code that set a mark may touch a marked record. A
// record therefore has at most one op in flight, and the ops of a frame can be sorted and merged.
// Only a hand-off sets no mark, so it must be sorted before the other ops.
//
// # States
//
// The arrows are ops. A record starts as Available.
//
//	           retry or fail, with a delay
//	Available ─────────────────────────────> Delayed
//	 │ │ │ │  <─────────────────────────────
//	 │ │ │ │   lease, or retry without a delay
//	 │ │ │ │
//	 │ │ │ └── settle ─────────────────────────────────────────────> Settled
//	 │ │ │                                                            ^ ^ ^
//	 │ │ └──── hold ──────────────────> Reserved ──── commit ─────────┘ │ │
//	 │ │                                 └─ abort: Available            │ │
//	 │ │                                                                │ │
//	 │ └────── mark dead-lettering ───> DeadLettering ── settle ────────┘ │
//	 │                                   │ mark dead                      │
//	 │                                   v                                │
//	 └──────── mark dead ─────────────> Dead ──────── settle or archive ──┘
//	                                     └─ requeue: Available
//
// Commit and abort are the end of a transaction, and not ops. A Delayed record can take the same ops as an
// Available one. The end of its delay only makes it ready, and it stays Delayed until its next op. A leased
// record is Available, because only its attempt count is stored.
//
// # Marks
//
//	     Claim            Grant           Take
//	free ─────> claimed ────────> leased ──────> settling ── the outcome's op ──> free
//	                               │  ^
//	       timeout or disconnect   v  │ Resume
//	                            backingOff ── the backoff ends ──> free
//
// Unclaim frees a claimed record. A lost lease without a backoff also frees its record. Until the record is
// claimed again, its last worker can still Take or Resume it. The mark closing is for an op that is not a worker's
// outcome: for example, the record has no attempts left, or an operator requeues it. That op frees the record.
//
// The meaning of a record's tag and at fields depends on its mark, and then on its state:
//
//	                   tag                  at
//	claimed            the claim            unchanged
//	leased, settling   the holder           the lease's deadline
//	backingOff         NoHolder             the end of the backoff
//	Delayed            NoHolder             the end of the delay
//	DeadLettering      an index in causes   the dead letter's sequence number
//	Dead               an index in causes   0
//
// A holder is a consumer, or one of the special values in hand_off.go and handover.go.
//
// # Classes
//
// Each block of 64 slots has one bit per record and class (slot.go). The first four classes are indexes for
// searches. The others describe a record's earlier attempts.
//
//	classReady       free, Available or due, and not held back by the gate
//	classLeased      marked leased or settling
//	classSettled     Settled
//	classThrottled   waits for its key's rate limit
//	classCrashed     its worker disconnected, and no worker has survived it since (alone.go)
//	classAlone       a suspect, which must run alone (alone.go)
//	classHistory     four bits from which its extra attempts follow (extra_attempts.go)
//
// # Ops
//
// Ops are stored in the bodies of offset entries of kind 5:
//
//	body  owner epoch varint | time varint | ops to the end
//	op    kind / 16 u1, level u3, kind % 16 u4 | base offset minus the previous op's end: varint | records uvarint | fields
//
//	kind         fields                                       effect on the records
//	1 begin      identity u64                                 creates an empty window at base
//	2 lease      attempts uvarint                             sets the attempt count, including this delivery
//	3 settle                                                  finished
//	4 retry      attempts uvarint, until varint               available, or delayed until then
//	5 mark dead-lettering reason u8, text: length uvarint, bytes       waiting to be dead-lettered
//	6 mark dead  reason u8, text                              failed permanently, kept until discarded
//	7 add level  identity u64                                 the level's window begins at base
//	8 compact                                                 merges each settled run into one slot (slot.go)
//	9, 10                                                     none; the circuit breaker opened (9) or closed (10)
//	11 fail      as retry, then reason u8, text               as with retry, and the text is their last error
//	12 hold      attempts uvarint                             held until a transaction ends (reserved.go)
//	13 sparse    (records is the topic's partition count)     none; settled records take no room from now on
//	14 requeue                                                dead records are available again, with no attempts used
//	15 hand off  as retry, then token u64, reason u8, member  leased until then, even after a restart (hand_off.go); until 0: a crash (alone.go)
//	16 note keys log2 of words u8, length uvarint, u32 each   none; their keys' fingerprints join the filter (key_filter.go), which is cleared first at low; no records: removes it
//	17 keep                                                   none; the window extends to their end
//	18 archive                                                as settle, for dead records that are now in the archive
//	19 set spans length uvarint, from, count uvarint, spans   their outcomes are unknown; replaces the spans in a range of the archive (archive_span.go)
//	20 set filters length uvarint, filters                    none; replaces the history of filters (filters.go)
//	21 to 23                                                  unused
//	24 import                                                 none; whether the jobs up to their end have failed is unknown (failures.go)
//	25 allow failures (records is a number of ranges)         none; the entry's later ops may grow the failures to that size
//	26 fail shared as fail                                    as with fail, and the window stores equal texts once
//	27 plan requeue producer u64, sequence uvarint, as set spans  none yet; that batch sets the spans, if it follows in the log
//
// An op that does not apply to a record's state is ignored. A settled record stays settled.
//
// # Levels and keys
//
// A group has a window for each priority level. If it has several levels, per-key limits or a filter, a
// gate (gate.go, key.go, lock.go) decides which of the available records may be claimed.
//
// A requeue removes the key filter until the keys have been read again. A group whose levels share key locks has
// no key filter, because a job may start only once every level's keys are known.
//
// handover.go carries marks and per-key rates over to a new leader.
package window
