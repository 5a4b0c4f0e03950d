// Package minimal is a replicated broker that does as little as possible. It shows the latency and CPU
// time that a machine's disk and sockets allow.
//
// Each of its three nodes has one event loop, which reads every ready socket, sends the new messages to
// both other nodes, and makes one synchronous write. Once the node and one other have a message on disk,
// it acks the producer and sends the message to one consumer. There are no partitions, offsets, checksums,
// consumer acks, flow control or recovery, so the caller must limit the load.
package minimal

// MessageBytes is the size of every message.
const MessageBytes = 256

// Ready is the line that a node logs when it has connected to the others.
const Ready = "the minimal broker is ready"

// A connection's first byte is its role. A node echoes a client's role once it has registered the client.
const (
	roleProducer = 'p'
	roleConsumer = 'c'
	roleLeader   = 'l' // another node, which replicates its producers' messages
)

// ackBytes is the size of an ack. A follower's ack has the number of the leader's messages that it has stored.
const ackBytes = 8
