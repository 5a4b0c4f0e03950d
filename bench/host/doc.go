// Package host starts the processes that a benchmark compares, the broker and the no-op server, and
// reads their CPU and memory use.
package host
