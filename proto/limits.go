package proto

// The broker's limits for SETTLE and LEASE, in milliseconds. Clients check them before sending,
// because one invalid value fails the whole request.
const (
	NackDelayMsMax    = 7 * 24 * 3600 * 1000 // for a nack; 0 uses the queue's backoff
	LeaseTimeoutMsMin = 100                  // for an extend or a LEASE; 0 keeps the current value
	LeaseTimeoutMsMax = 24 * 3600 * 1000
)
