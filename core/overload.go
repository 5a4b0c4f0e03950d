package core

// Overload selects how a batch is handled when its partition is out of memory.
type Overload uint8

const (
	// OverloadReject rejects the batch immediately, and the client retries.
	OverloadReject Overload = iota
	// OverloadDelay holds the batch until there is room or the request times out.
	OverloadDelay
	// OverloadThrottle delays batches briefly as memory fills up, and rejects them at the limit.
	OverloadThrottle
)

var overloads = []string{"reject", "delay", "throttle"}
