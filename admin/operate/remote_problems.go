package operate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/admin/words"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// The states of a tiered partition.
const (
	RemoteFenced      = "fenced"
	RemoteMissing     = "missing objects"
	RemoteUnavailable = "unavailable" // it has no leader
	RemoteOverdue     = "overdue"     // its restore point is late
	RemoteFailing     = "failing"     // its leader cannot use the bucket
	RemoteStarting    = "starting"    // its leader has not uploaded a restore point yet
	RemoteOK          = "ok"
	RemoteOff         = "off" // it is not uploaded
)

// remoteStates lists the states, worst first.
var remoteStates = []string{RemoteFenced, RemoteMissing, RemoteUnavailable, RemoteOverdue, RemoteFailing,
	RemoteStarting, RemoteOK, RemoteOff}

func remoteStateOf(p *pulsemq.RemotePartition) string {
	inUse := p.Uploading || p.RemoteBytes > 0
	switch {
	case p.FencedBy != "" || inUse && p.Mode == report.RemoteFenced:
		return RemoteFenced
	case p.MissingObjects > 0:
		return RemoteMissing
	case p.Uploading && p.UnprotectedMs > core.RemoteOverdueIntervals*p.RestorePointIntervalMs:
		return RemoteOverdue
	case inUse && (p.LastError != "" || p.Mode == report.RemoteActive && !p.BucketUsable):
		return RemoteFailing
	case !p.Uploading:
		return RemoteOff
	// An empty log needs no restore point. While a flush checks one, it has a time but no index.
	case p.RestorePointIndex == 0 && p.RestorePointMs <= 0 && p.Index > 0:
		return RemoteStarting
	}
	return RemoteOK
}

// problems describes what is wrong with the cluster, each node and each topic.
func (s *RemoteStatus) problems() []string {
	list := []string{}
	if s.Mode == report.RemoteFenced {
		list = append(list, "The cluster is fenced, because "+s.fenceCause()+". "+
			"Nothing is uploaded, offloaded or deleted. For the next steps, run `pulsectl remote resume`.")
	}
	for _, n := range s.Nodes {
		switch {
		case n.Error != "":
			list = append(list, fmt.Sprintf("The status of node %d is unknown: %s", n.Node, n.Error))
		case n.Problem != "":
			list = append(list, fmt.Sprintf("Node %d cannot use the bucket: %s", n.Node, n.Problem))
		}
	}
	explained := len(list) > 0
	for i := range s.Topics {
		list = append(list, s.Topics[i].problems(explained)...)
	}
	return list
}

// fenceCause says why the cluster is fenced.
func (s *RemoteStatus) fenceCause() string {
	switch cmp.Or(controllerOf(s.Nodes), &report.Remote{}).FenceReason {
	case report.FencedAsCopy:
		return "it was started from a copy of its data directory"
	case report.FencedByOther:
		return "another cluster with the same ID has written to its bucket"
	case report.FencedByRestore:
		return "it has been restored elsewhere"
	}
	return "another cluster may need its objects"
}

// problems describes the first partition in each bad state. If explained is set, it leaves out those
// that only suffer from a problem of their node or cluster.
func (t *RemoteTopic) problems(explained bool) (list []string) {
	for _, state := range remoteStates[:slices.Index(remoteStates, RemoteStarting)] {
		var first *RemotePartition
		count := 0
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if p.State != state || explained && (state == RemoteFailing || state == RemoteFenced && p.FencedBy == "") {
				continue
			}
			if count++; first == nil {
				first = p
			}
		}
		if first == nil {
			continue
		}
		subject := fmt.Sprintf("Topic %s partition %d", t.Topic, first.Partition)
		if count > 1 {
			subject += fmt.Sprintf(" (and %d more)", count-1)
		}
		list = append(list, subject+" "+first.problem(t.Topic))
	}
	return list
}

// problem completes a sentence about a partition in a bad state.
func (p *RemotePartition) problem(topic string) string {
	switch p.State {
	case RemoteFenced:
		return fmt.Sprintf("is fenced, because the bucket has a restore point that is not from its log. "+
			"For the next steps, run `pulsectl remote resume %s`.", topic)
	case RemoteMissing:
		return fmt.Sprintf("has %s in the bucket, starting with %s", words.Counted(p.MissingObjects, "missing or corrupt object"),
			p.MissingKey)
	case RemoteUnavailable:
		return "is unavailable: " + p.Error
	case RemoteOverdue:
		text := "has changes that no restore point has covered for " + words.Seconds(p.UnprotectedSeconds)
		if p.LastError != "" {
			text += ": " + p.LastError
		} else if p.BlockingTransaction != "" {
			text += fmt.Sprintf(": the open transaction %q blocks it", p.BlockingTransaction)
		}
		return text
	}
	if p.LastError == "" {
		return fmt.Sprintf("is led by node %d, which cannot use the bucket", p.Leader)
	}
	return "cannot use the bucket: " + p.LastError
}
