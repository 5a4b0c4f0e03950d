package controller

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
)

// ReportKind is the type of a report. The numbers are on the wire and never reused. Unknown kinds are
// ignored. Package health defines 16 to 19.
type ReportKind uint8

// Notes from shards to the controller, repeated until the metadata shows the outcome.
const (
	// ReportResigned: this node was assigned to Epoch and does not lead it, because it restarted,
	// lost the tail of its log or cannot reach a majority.
	ReportResigned ReportKind = 1 + iota
	// ReportActive: a majority of the voters holds the first entry of Epoch.
	ReportActive
	// ReportCaughtUp: the planned voters are in sync.
	ReportCaughtUp
	// ReportTransferReady: the leader of Epoch accepts no more writes, and Node has its whole log.
	ReportTransferReady
	// ReportIneligible: this node is shutting down, or its disk is full or stalled. The report is
	// not about a particular partition.
	ReportIneligible
	// ReportPosition is the response to ReportPositionRequest. Its Epoch is the newest epoch that the
	// replica knows of.
	ReportPosition
	// ReportAbsent is the response to ReportPositionRequest if the node has no replica that could
	// lead.
	ReportAbsent
	// ReportClockSkewed: this node's clock is far from the others'. It names no partition.
	ReportClockSkewed
	// ReportHasMissing: this node follows Epoch, and has records that the bucket lacks. It asks to
	// lead, because only a leader uploads. It is repeated at long intervals.
	ReportHasMissing
)

// ReportReachesBucket offers to become the controller, because the upload of the metadata is overdue and this node
// has just reached the bucket. It is the only item in its message.
const ReportReachesBucket ReportKind = 20

// Notes between a node on a copied data directory and the controller. Each is the only item in its message.
const (
	// ReportIsCopy asks the controller to accept the copy in place of its original.
	ReportIsCopy ReportKind = 21 + iota
	// ReportCopyAccepted and ReportCopyRefused are the responses to ReportIsCopy.
	ReportCopyAccepted
	ReportCopyRefused
)

// Notes from the controller to shards.
const (
	// ReportPositionRequest asks where a replica's log ends.
	ReportPositionRequest ReportKind = 64 + iota
	// ReportTransfer asks the leader of Epoch to transfer leadership to Node.
	ReportTransfer
	// ReportProposed tells a node that it is about to be assigned to Epoch, so that it holds the requests
	// of redirected clients. It grants nothing.
	ReportProposed
)

// Report is an item about one partition, sent between the controller and a shard. A message is a list
// of reports. Integers are big-endian.
//
//	kind u8 | flags u8 (1 suspect, 2 leads or opens, 4 forced) | partition u64 | epoch u32 | node u32
//	| term u32 | index u64
type Report struct {
	Kind      ReportKind
	Partition core.PartitionID
	Epoch     core.LeaderEpoch
	Node      core.NodeID

	// These describe the replica in a ReportPosition.
	Term         core.Term // of its last entry
	Index        core.Index
	Suspect      bool // it may lack entries that it acknowledged
	LeadsOrOpens bool // it leads Epoch, or will as soon as other replicas respond

	// Forced is set in a ReportTransfer to a slow leader, which may never manage to commit its whole log.
	// It hands over anyway when the transfer times out, and its pending requests fail as in a failover.
	Forced bool
}

const (
	reportBytes = 30

	reportSuspect      = 1
	reportLeadsOrOpens = 2
	reportForced       = 4
)

// Append appends the report to a message.
func (n Report) Append(b []byte) []byte {
	flags := byte(0)
	if n.Suspect {
		flags |= reportSuspect
	}
	if n.LeadsOrOpens {
		flags |= reportLeadsOrOpens
	}
	if n.Forced {
		flags |= reportForced
	}
	b = binary.BigEndian.AppendUint64(append(b, byte(n.Kind), flags), uint64(n.Partition))
	b = binary.BigEndian.AppendUint32(b, uint32(n.Epoch))
	b = binary.BigEndian.AppendUint32(b, uint32(n.Node))
	b = binary.BigEndian.AppendUint32(b, uint32(n.Term))
	return binary.BigEndian.AppendUint64(b, uint64(n.Index))
}

// ParseReports reads a message.
func ParseReports(b []byte) ([]Report, error) {
	if len(b)%reportBytes != 0 {
		return nil, fmt.Errorf("malformed controller message: its length (%d bytes) must be a multiple of %d", len(b), reportBytes)
	}
	reports := make([]Report, 0, len(b)/reportBytes)
	for ; len(b) > 0; b = b[reportBytes:] {
		reports = append(reports, parseReport(b))
	}
	return reports, nil
}

func parseReport(b []byte) Report {
	return Report{
		Kind: ReportKind(b[0]), Suspect: b[1]&reportSuspect != 0, LeadsOrOpens: b[1]&reportLeadsOrOpens != 0,
		Partition: core.PartitionID(binary.BigEndian.Uint64(b[2:])),
		Epoch:     core.LeaderEpoch(binary.BigEndian.Uint32(b[10:])),
		Node:      core.NodeID(binary.BigEndian.Uint32(b[14:])),
		Term:      core.Term(binary.BigEndian.Uint32(b[18:])),
		Index:     core.Index(binary.BigEndian.Uint64(b[22:])),
		Forced:    b[1]&reportForced != 0,
	}
}

// HandleReports handles the reports from a node's shard.
func (c *Controller) HandleReports(from core.NodeID, reports []Report, now int64) {
	sender := cmp.Or(c.nodes[from], &node{}) // a node's status is ignored until a Step has seen it
	for _, n := range reports {
		epoch := Epoch{Partition: n.Partition, Epoch: n.Epoch}
		if s := c.shard(from, n.Partition); s != nil && n.Partition != 0 {
			s.heardAt = now
		}
		switch n.Kind {
		case ReportResigned:
			c.resigned[n.Partition] = max(c.resigned[n.Partition], n.Epoch)
		case ReportActive:
			c.active = append(c.active, epoch)
		case ReportCaughtUp:
			c.caughtUp = append(c.caughtUp, epoch)
		case ReportTransferReady:
			c.transfersReady = append(c.transfersReady, Transfer{epoch, n.Node})
		case ReportIneligible:
			sender.ineligible, sender.ineligibleUntil = true, now+ineligibleTTL
		case ReportClockSkewed:
			sender.clockSkewedUntil = now + ineligibleTTL // it still gets replicas, which don't depend on its clock
		case ReportHasMissing:
			c.transfersWanted = append(c.transfersWanted, Transfer{epoch, from})
		case ReportPosition, ReportAbsent:
			c.election.handleResponse(from, n)
		}
	}
}
