package operate

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/admin/words"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// Quorum describes the metadata voters, in JSON output.
type Quorum struct {
	Voters []Voter `json:"voters"`
	Wanted int     `json:"wanted" doc:"How many voters the cluster should have."`
	// Tolerates is also 0 if the quorum is already lost.
	Tolerates     int      `json:"tolerates" doc:"How many more voters can fail before the cluster loses its controller."`
	CriticalRacks []string `json:"critical_racks" doc:"The racks whose loss would leave no majority of the voters."`
	Summary       string   `json:"summary"`
}

// Voter is a node that votes in the metadata quorum.
type Voter struct {
	Node       uint32 `json:"node"`
	Controller bool   `json:"controller"`
	Up         bool   `json:"up"`
	Rack       string `json:"rack"`
	Epoch      uint64 `json:"epoch" doc:"The metadata epoch that the node has applied, or 0 if it is unreachable."`
	Lag        uint64 `json:"lag" doc:"How many metadata changes the node is missing, or 0 if it is unreachable."`
}

// Quorum lists the voters and works out which failures they survive.
func (c *ClusterState) Quorum() Quorum {
	q := Quorum{Voters: []Voter{}, CriticalRacks: []string{}}
	var racks []string
	newest, up, upInRack := uint64(0), 0, map[string]int{}
	for _, n := range c.Nodes {
		newest = max(newest, n.MetadataEpoch)
		if n.State != pulsemq.NodeDecommissioning {
			racks = append(racks, n.Rack)
		}
	}
	for _, n := range c.Nodes {
		if !n.Voter {
			continue
		}
		v := Voter{Node: n.ID, Controller: n.ID == c.Controller, Up: isRunning(&n), Rack: n.Rack, Epoch: n.MetadataEpoch}
		if v.Epoch != 0 {
			v.Lag = newest - v.Epoch
		}
		if q.Voters = append(q.Voters, v); v.Up {
			up++
			upInRack[n.Rack]++
		}
	}
	q.Wanted = core.DesiredVoters(core.Level(c.Level), racks)
	spare := up - (len(q.Voters)/2 + 1)
	q.Summary = fmt.Sprintf("%d of %s up", up, words.Counted(len(q.Voters), "voter"))
	if spare < 0 {
		q.Summary += ", which is not a majority"
		return q
	}
	q.Tolerates = spare
	q.Summary += "; the quorum survives " + words.Counted(spare, "more failure")
	for _, rack := range slices.Sorted(maps.Keys(upInRack)) {
		if rack != "" && upInRack[rack] > spare {
			q.CriticalRacks = append(q.CriticalRacks, rack)
		}
	}
	if spare > 0 && len(q.CriticalRacks) > 0 {
		q.Summary += ", but not the loss of rack " + strings.Join(q.CriticalRacks, " or ")
	}
	return q
}
