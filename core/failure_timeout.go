package core

import "time"

// The range of cluster.failure-timeout.
const (
	FailureTimeoutMin     = 100 * time.Millisecond
	FailureTimeoutDefault = 300 * time.Millisecond
	// FailureTimeoutMax is also the timeout of releases before 0.9.
	FailureTimeoutMax = 1500 * time.Millisecond
)
