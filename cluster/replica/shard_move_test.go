package replica

import (
	"testing"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// A follower acks a batch even if it rejects the entries, so each of the leader's shards must hear of a rejection.
func TestRejectionIsRepeatedToTheLeadersNewShard(t *testing.T) {
	d := newPair(t)
	d.lead()
	d.logs[1][0].busy = true
	frame := testFrame(17, Position{5, 2}, "data")
	entries := []link.Entry{{Partition: 17, Epoch: 5, PreviousTerm: 5, PreviousIndex: 1, Bytes: uint32(len(frame))}}
	head := link.AppendBatch(nil, 99, 0, entries, len(frame))
	for shard := range core.ShardID(2) {
		d.links[1].messages, d.links[1].to = nil, nil
		from := link.Address{Node: 1, Shard: shard}
		d.replicators[1].Received(Delivery{From: from, Sequence: 99},
			&link.Batch{Entries: link.Entries(head[len(head)-link.EntryBytes:]), Frames: frame})
		if sent := d.sent(2); len(sent) != 1 || sent[0] != messageResponse || d.links[1].to[0] != from {
			t.Errorf("the follower answered an entry from shard %d with %v to %v, want a rejection", shard, sent, d.links[1].to)
		}
	}
}

func TestLeaderIsRedirectedToTheFollowersShard(t *testing.T) {
	d := newPair(t)
	d.lead()
	leader, follower := d.replicators[0], d.replicators[1]
	leader.Connected(2, 4)
	follower.Remove(0)
	follower.ports.ShardOf = func(core.PartitionID) core.ShardID { return 3 }
	d.deliver(1)
	d.deliver(2)
	sent, to := d.sent(1), d.links[0].to
	if len(sent) != 1 || sent[0] != messagePromiseRequest || to[0] != (link.Address{Node: 2, Shard: 3}) {
		t.Errorf("the leader sent %v to %v, want a request for a promise to shard 3 of node 2", sent, to)
	}
}
