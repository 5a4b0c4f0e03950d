package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/admin/words"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Verdict is the result of a pre-maintenance check.
type Verdict struct {
	OK         bool     `json:"ok"`
	Objections []string `json:"objections"`
	Notes      []string `json:"notes"`
}

func yes() Verdict { return Verdict{true, []string{}, []string{}} }

func (v *Verdict) object(format string, args ...any) {
	v.OK, v.Objections = false, append(v.Objections, fmt.Sprintf(format, args...))
}

func (v *Verdict) note(format string, args ...any) {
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
	if m.Overview, err = GetOverview(ctx, a); err == nil {
		m.Cluster, err = LookAtCluster(ctx, a)
	}
	return m, err
}

// CheckRestart reports whether a node can be restarted now. Node 0 means any node.
func (m *Maintenance) CheckRestart(node uint32) Verdict {
	v := yes()
	for _, problem := range m.Cluster.Health().Problems {
		v.object("%s%s.", strings.ToUpper(problem[:1]), problem[1:])
	}
	whole := v.OK
	for _, f := range m.Findings {
		if f.Severity == alert.Act && f.Scope != alert.Group && (whole || f.Alert != "NodeDown" && f.Alert != "ConnectionLimit") {
			v.object("%s: %s.", f.Summary, f.Detail)
		}
	}
	for _, b := range m.Brokers {
		if b.GroupsMoving > 0 {
			v.note("Groups rebalancing on node %d: %d.", b.Node, b.GroupsMoving)
		}
		if b.Error == "" && (node == 0 || node == b.Node) {
			v.note("The last startup of node %d took %s.", b.Node, words.Seconds(b.StartSeconds))
		}
	}
	waiting := 0
	for _, p := range m.Cluster.Partitions {
		if len(p.Replicas) < 3 && (node == 0 || slices.Contains(p.Replicas, node)) {
			waiting++
		}
	}
	if len(m.Brokers) == 1 {
		v.note("This is the only node, so clients will wait and retry until it is back.")
	} else if waiting > 0 {
		v.note("Partitions that will be unavailable during the restart because they have fewer than three replicas: %d.",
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

// CheckUpgrade reports whether a rolling restart with another build is safe.
func CheckUpgrade(ctx context.Context, a *pulsemq.Admin, to report.Build) (Verdict, error) {
	m, err := PrepareMaintenance(ctx, a)
	if errors.Is(err, pulsemq.ErrUnknownCommand) {
		v := yes()
		v.note("The broker runs release 0.1. Every later release accepts data and settings from 0.1.")
		v.note("Release 0.1 cannot report its health. Check /metrics and the broker's log.")
		return v, nil
	}
	if err != nil {
		return Verdict{}, err
	}
	settings, err := ListSettings(ctx, a)
	v, level := m.CheckRestart(0), int(m.Cluster.Level)
	for _, b := range m.Brokers {
		for _, s := range settings[b.Node] {
			if s.Value != s.Default && !slices.Contains(to.Settings, s.Key) {
				v.object("Node %d sets %s=%s, but %s has no such setting.", b.Node, s.Key, s.Value,
					to.Version)
			}
		}
	}
	if to.LevelMax < level {
		v.object("The data is at feature level %d, but %s supports only up to level %d.", level, to.Version, to.LevelMax)
	} else if to.LevelMax > level {
		v.note("%s adds feature level %d. You can roll back until you finalize it.", to.Version,
			to.LevelMax)
		v.NoteFinalizeLosses(ctx, a, core.Level(to.LevelMax))
	}
	return v, cmp.Or(err, v.checkClients(ctx, a, to))
}

// checkClients rejects a build that drops a command version that connected clients use. Nothing is
// known about other clients, so any dropped version also gets a note.
func (v *Verdict) checkClients(ctx context.Context, a *pulsemq.Admin, to report.Build) error {
	var dropped []string
	for _, c := range proto.Commands() {
		if !to.Serves(c.Name, c.VersionMin) {
			dropped = append(dropped, fmt.Sprint(c.Name, " v", c.VersionMin))
		}
	}
	if dropped != nil {
		v.note("%s does not support %s. Clients that connect later and use these commands will fail.",
			to.Version, strings.Join(dropped, ", "))
	}
	responses, err := askAll[[]report.CommandUse](ctx, a, report.OfCommands, nil)
	if errors.Is(err, pulsemq.ErrInvalidRequest) {
		v.note("These brokers do not report which commands their clients use.")
		return nil
	}
	for _, one := range responses {
		if one.err != nil {
			v.note("Node %d does not report which commands its clients use.", one.NodeID)
		}
		for _, use := range one.document {
			if !to.Serves(use.Command, use.Version) {
				v.object("%s does not support %s v%d, in use by %s on node %d: %s.", to.Version,
					use.Command, use.Version, words.Counted(use.Connections, "connection"),
					one.NodeID, strings.Join(use.Clients, ", "))
			}
		}
	}
	return err
}
