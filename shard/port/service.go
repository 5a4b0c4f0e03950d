package port

import "github.com/pulsemq/pulsemq/ring/mail"

// Phase is a step of a turn in which services run. The constants are in the order of the turn.
type Phase uint8

const (
	// BeforeReads prepares the turn's reads.
	BeforeReads Phase = iota
	// Reads delivers records, while Shard.MayReadMore allows it.
	Reads
	// Sends sends messages. Those to this shard are handled before the next phase.
	Sends
	// Appends writes the frames that the turn's requests and messages have caused.
	Appends
	// LateAppends writes the frames that depend on the previous phase.
	LateAppends
	// BeforeSubmit follows the retry of delayed batches. The turn's writes then go to the disk.
	BeforeSubmit

	PhaseCount
)

// Service is the work that a part does for the whole shard. Every field is optional.
type Service struct {
	// Requests and Messages handle the kinds that the shard does not route to a partition. Their
	// argument is valid only during the call.
	Requests map[mail.RequestKind]func(*mail.Request)
	Messages map[mail.MessageKind]func(*mail.Message)
	// Turn holds the work for each phase. It runs in every turn, so it must be cheap when idle.
	Turn Turn
	// Busy reports whether there is work for the next turn. The loop does not park while there is.
	Busy func() bool
	// Idle reports whether nothing waits to be appended, such as a write that the store rejected.
	Idle func() bool
}

// Turn holds a function, or nil, for each Phase.
type Turn [PhaseCount]func()
