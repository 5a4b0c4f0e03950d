package main

import "github.com/pulsemq/pulsemq/tools/system/process"

// outageNode is the node that is down during an outage.
const outageNode = 3

// eachWithEvents runs a function for the applications that have an events topic.
func (b *batch) eachWithEvents(n *broker, run func(*application)) {
	b.each(n, func(a *application) {
		if a.hasEvents() {
			run(a)
		}
	})
}

// beginOutage kills one node of a cluster, unless it is down already. The Kafka groups then fetch and commit offsets.
func (b *batch) beginOutage(n *broker) {
	n.Nodes[outageNode-1].Destroy()
	b.eachWithEvents(n, (*application).commitOffline)
}

// outage calls event while one node of a cluster is down, and returns once the deferred commits are in their
// partitions. For a standalone broker, it only calls event.
func (b *batch) outage(n *broker, event func()) {
	if !b.clustered {
		event()
		return
	}
	b.beginOutage(n)
	event()
	b.eachWithEvents(n, (*application).checkOffsets)
	b.start(n, n.Nodes[outageNode-1])
	b.awaitHealthy(n)
	b.eachWithEvents(n, func(a *application) {
		a.doing = "after an outage"
		a.agreedOffsets(a.kafkaGroup(), a.eventsTopic())
		a.checkOffsets()
	})
}

// survivors returns the nodes that run during an outage.
func (n *broker) survivors() []*process.Node { return n.Nodes[:min(len(n.Nodes), outageNode-1)] }

func (b *batch) awaitHealthy(n *broker) {
	if b.clustered {
		succeed("cluster health", b.pulsectl(n.address(), "cluster health --exit-when-healthy"))
	}
}
