package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestMembersThatWaitForARebalanceLeaveMemoryForTheOthers(t *testing.T) {
	const members = 3 // only two fit into the budget
	b := newMemoryBench(t)
	for range members {
		b.open()
		b.receive(request(1, &kmsg.JoinGroupRequest{Group: "g", Protocols: []kmsg.JoinGroupRequestProtocol{
			{Name: "range", Metadata: make([]byte, 200<<10)}}}))
	}
	if got := b.link.Requests.Len(); got != members-1 {
		t.Fatalf("%d members reached the coordinator at once, want %d", got, members-1)
	}
	b.clock.now += joinReservedTime
	b.reactor.Tick()
	if got := b.link.Requests.Len(); got != members {
		t.Errorf("%d of %d members reached the coordinator, so the rebalance cannot finish", got, members)
	}
}
