package main

import (
	"fmt"
	"strings"

	"github.com/pulsemq/pulsemq/admin/operate"
)

// lossesText lists the pending work that a deletion would destroy, or is empty. atMost means that
// the job counts are upper bounds.
func lossesText(l *operate.Losses, atMost bool) string {
	var lines []string
	if l.Scheduled > 0 {
		lines = append(lines, counted(l.Scheduled, "scheduled message"))
	}
	if l.Schedules > 0 {
		lines = append(lines, counted(l.Schedules, "cron schedule"))
	}
	for _, g := range l.Unfinished {
		line := fmt.Sprintf("%s of queue group %q", counted(g.Jobs, "unfinished job"), g.Group)
		if atMost {
			line = "up to " + line
		}
		lines = append(lines, line)
	}
	if l.Dead > 0 {
		lines = append(lines, counted(l.Dead, "dead job"))
	}
	if l.Incomplete != "" {
		lines = append(lines, "possibly more (the count is incomplete): "+printable(l.Incomplete))
	}
	if len(lines) == 0 {
		return ""
	}
	return "This would lose:\n  " + strings.Join(lines, "\n  ") + "\n"
}

// resetText describes how resetting a queue group's offsets would affect its jobs.
func resetText(e operate.ResetEffect) string {
	var parts []string
	if e.Dropped > 0 {
		parts = append(parts, "drop up to "+counted(e.Dropped, "unfinished job"))
	}
	if e.Rerun > 0 {
		parts = append(parts, "run up to "+counted(e.Rerun, "finished job")+" again")
	}
	if e.Forgotten > 0 {
		parts = append(parts, "forget "+counted(e.Forgotten, "dead job"))
	}
	if len(parts) == 0 {
		return "No jobs would be dropped or run again.\n"
	}
	return "This would " + strings.Join(parts, " and ") + ".\n"
}
