// Package latencytest checks producers' latency in simulated time. Its tests run the stores of a node
// on one simulated disk, under a load that doesn't wait for acks. The CPU takes no time.
package latencytest
