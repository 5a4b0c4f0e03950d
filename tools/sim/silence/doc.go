// Package silence tests failure detection in simulated time: how long a node that fails silently delays
// messages, and that a healthy cluster has no failover.
package silence
