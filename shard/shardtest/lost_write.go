package shardtest

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// LoseWrite makes a partition lose the log entries that the requests append. The topic must have
// sync durability. LoseWrite first sends a large batch whose fsync fails, and then the requests. It
// waits until the partition serves again, and returns all responses except the large batch's.
func (n *Node) LoseWrite(id core.PartitionID, requests ...mail.Request) []mail.Response {
	n.T.Helper()
	return n.LoseWriteTo(mem.Fault{Kind: core.DiskSync, Path: "topics/*", Count: 1}, id, requests...)
}

// LoseWriteTo is LoseWrite with another fault for the large batch.
func (n *Node) LoseWriteTo(fault mem.Fault, id core.PartitionID,
	requests ...mail.Request) []mail.Response {
	n.T.Helper()
	n.Clock.Advance(time.Second)
	n.RunUntilIdle()
	before := n.Owner(id).Snapshot().RolledBack
	n.Disks[0].Dir.FS.Inject(&fault)
	large := n.ProduceRequest(id, BatchSpec{Records: 1, Value: 700 << 10, Producer: -1})
	n.Send(&large)
	for i := range requests {
		n.Send(&requests[i])
	}
	for range 8 {
		n.RunUntilIdle()
		n.Clock.Advance(250 * time.Millisecond)
	}
	if n.RunUntilIdle(); n.Owner(id).Snapshot().RolledBack == before {
		n.T.Fatal("the log was not rolled back")
	}
	return slices.DeleteFunc(n.Responses(), func(a mail.Response) bool { return a.ID == large.ID })
}
