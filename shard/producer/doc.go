// Package producer holds the two parts that keep a partition from storing a message twice. Table
// recognizes a retried batch by its producer's sequence numbers, and IDs recognizes a repeated message
// by its message ID. A full Table keeps its active producers in an overflow.
package producer
