package operate

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/admin/alarm"
	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/admin/words"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// Verdict is one yes or no before maintenance.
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

// CheckRestart says whether a node may be restarted now; 0 is any of them.
func CheckRestart(o *Overview, node uint32) Verdict {
	v := yes()
	for _, f := range o.Findings {
		if f.Severity == alarm.Act && f.Scope != alarm.Group {
			v.object("%s: %s.", f.Summary, f.Detail)
		}
	}
	for _, b := range o.Brokers {
		if b.UnderReplicated > 0 {
			v.object("Partitions of node %d lack a replica in sync: %d.", b.Node, b.UnderReplicated)
		}
		if b.GroupsMoving > 0 {
			v.note("Groups of node %d are being rebalanced: %d.", b.Node, b.GroupsMoving)
		}
		if b.Error == "" && (node == 0 || node == b.Node) {
			v.note("The last start of node %d took %s.", b.Node, words.Seconds(b.StartSeconds))
		}
	}
	if len(o.Brokers) == 1 {
		v.note("It is the only node: clients wait and retry until it is back.")
	} else {
		v.note("Partitions with fewer than three replicas wait until their node is back.")
	}
	return v
}

// CheckUpgrade says whether the brokers may be restarted with another build, one after the other.
func CheckUpgrade(ctx context.Context, a *pulsemq.Admin, to report.Build) (Verdict, error) {
	o, err := GetOverview(ctx, a)
	if errors.Is(err, pulsemq.ErrUnknownCommand) {
		v := yes()
		v.note("The broker is release 0.1, whose data and settings every later one takes.")
		v.note("It cannot report its health: look at /metrics and its log.")
		return v, nil
	}
	if err != nil {
		return Verdict{}, err
	}
	settings, err := ListSettings(ctx, a)
	v, level := CheckRestart(&o, 0), 0
	for _, b := range o.Brokers {
		level = max(level, b.Level)
		for _, s := range settings[b.Node] {
			if s.Value != s.Default && !slices.Contains(to.Settings, s.Key) {
				v.object("Node %d has %s=%s, and %s has no such setting.", b.Node, s.Key, s.Value,
					to.Version)
			}
		}
	}
	if to.LevelMax < level {
		v.object("The data is at level %d, and %s reads up to %d.", level, to.Version, to.LevelMax)
	} else if to.LevelMax > level {
		v.note("%s brings level %d: you can go back until you finalize it.", to.Version,
			to.LevelMax)
	}
	for _, c := range proto.Commands() {
		if versions, served := to.Commands[c.Command.String()]; !served ||
			versions[0] > c.VersionMin {
			v.note("%s does not serve version %d of %v: clients that use it will fail.", to.Version,
				c.VersionMin, c.Command)
		}
	}
	return v, err
}
