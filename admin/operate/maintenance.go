package operate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/admin/words"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// Verdict is the result of a pre-maintenance check.
type Verdict struct {
	OK         bool     `json:"ok"`
	Objections []string `json:"objections"`
	Notes      []string `json:"notes"`
}

// Object adds a reason against the maintenance.
func (v *Verdict) Object(format string, args ...any) {
	v.OK, v.Objections = false, append(v.Objections, fmt.Sprintf(format, args...))
}

// Note adds a remark that doesn't change the verdict.
func (v *Verdict) Note(format string, args ...any) {
	v.Notes = append(v.Notes, fmt.Sprintf(format, args...))
}

// Maintenance is the cluster state that the pre-restart checks use.
type Maintenance struct {
	Overview
	Cluster *ClusterState
}

// PrepareMaintenance queries every node. An overview's metrics may be a second old, so it fetches
// the current replica state separately.
func PrepareMaintenance(ctx context.Context, a *pulsemq.Admin) (m Maintenance, err error) {
	if m.Overview, err = GetOverview(ctx, a); err != nil {
		return m, err
	}
	if m.Cluster, err = LookAtCluster(ctx, a); err == nil {
		m.countStoppingAsDown()
	}
	return m, err
}

// countStoppingAsDown marks the nodes that are shutting down. They are still in sync, but only for a few seconds.
func (m *Maintenance) countStoppingAsDown() {
	for i := range m.Cluster.Nodes {
		if n := &m.Cluster.Nodes[i]; n.Up && slices.Contains(m.stopping, n.ID) {
			n.Up, n.Connected, n.Err = false, false, pulsemq.ErrShuttingDown
		}
	}
}

// CheckRestart reports whether a node can be restarted now. Node 0 means any node.
func (m *Maintenance) CheckRestart(node uint32) Verdict {
	v := Verdict{true, []string{}, []string{}}
	for _, problem := range m.Cluster.Health().Problems {
		v.Object("%s%s.", strings.ToUpper(problem[:1]), problem[1:])
	}
	whole := v.OK
	for _, f := range m.Findings {
		if f.Severity == alert.Act && f.Scope != alert.Group && (whole || f.Alert != "NodeDown" && f.Alert != "ConnectionLimit") {
			v.Object("%s: %s.", f.Summary, f.Detail)
		}
	}
	for _, b := range m.Brokers {
		if b.GroupsMoving > 0 {
			v.Note("Groups rebalancing on node %d: %d.", b.Node, b.GroupsMoving)
		}
		if b.Error == "" && (node == 0 || node == b.Node) {
			v.Note("The last startup of node %d took %s.", b.Node, words.Seconds(b.StartSeconds))
		}
	}
	waiting := 0
	for _, p := range m.Cluster.Partitions {
		if len(p.Replicas) < 3 && (node == 0 || slices.Contains(p.Replicas, node)) {
			waiting++
		}
	}
	if len(m.Brokers) == 1 {
		v.Note("This is the only node, so clients will wait and retry until it is back.")
	} else if waiting > 0 {
		v.Note("Partitions that will be unavailable during the restart because they have fewer than three replicas: %d.",
			waiting)
	}
	return v
}

// Outdated returns the nodes that are not known to run a version, in upgrade order. The controller
// is last, so that it changes only once.
func (m *Maintenance) Outdated(version string) []uint32 {
	nodes, last := []uint32{}, []uint32{}
	for _, n := range m.Cluster.Nodes {
		switch {
		case n.Version == version:
		case n.ID == m.Cluster.Controller:
			last = append(last, n.ID)
		default:
			nodes = append(nodes, n.ID)
		}
	}
	return append(nodes, last...)
}

// CheckClients rejects a build that drops a command version that connected clients use. Nothing is
// known about other clients, so any dropped version also gets a note.
func (v *Verdict) CheckClients(ctx context.Context, a *pulsemq.Admin, to report.Build) error {
	var dropped []string
	for _, c := range proto.Commands() {
		if !to.Serves(c.Name, c.VersionMin) {
			dropped = append(dropped, fmt.Sprint(c.Name, " v", c.VersionMin))
		}
	}
	if dropped != nil {
		v.Note("%s does not support %s. Clients that connect later and use these commands will fail.",
			to.Version, strings.Join(dropped, ", "))
	}
	responses, err := askAll[[]report.CommandUse](ctx, a, report.OfCommands, nil)
	if errors.Is(err, pulsemq.ErrInvalidRequest) {
		v.Note("These brokers do not report which commands their clients use.")
		return nil
	}
	for _, one := range responses {
		if one.err != nil {
			v.Note("Node %d does not report which commands its clients use.", one.NodeID)
		}
		for _, use := range one.document {
			if !to.Serves(use.Command, use.Version) {
				v.Object("%s does not support %s v%d, in use by %s on node %d: %s.", to.Version,
					use.Command, use.Version, words.Counted(use.Connections, "connection"),
					one.NodeID, strings.Join(use.Clients, ", "))
			}
		}
	}
	return err
}
