package main

import (
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/mirror"
)

func newMirrorStatus(s *session) *cobra.Command {
	var f mirrorFlags
	cmd := &cobra.Command{
		Use:   "status --from kafka://HOST:PORT",
		Short: "Show how far each topic is behind its source",
		Long: `Compares the source's topics with this cluster's, and changes nothing. The lag counts
offsets. With -o json, the output includes each partition of the topics that are mirrored.

A topic is mirroring, promoted, missing (not created here yet), excluded (its name begins
with __), skipped (an ordinary topic here), unreadable or stopped.

The problems include those that pulsectl mirror run has stored with the topics, and writes
to the source after a promotion. The exit code is 3 if a topic has a problem.

The mirror recovers by itself from network errors, leader changes and rejected credentials.
If a topic has stopped, fix the cause that its problem names, and restart the mirror.`,
		Example: "  pulsectl mirror status --from kafka://kafka-1:9092",
		Args:    noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.withMirror(cmd.Context(), &f, true, func(m *mirror.Mirror) error {
				topics, err := m.Inspect(cmd.Context())
				if err != nil {
					return err
				}
				err = printList(s, topics, []string{"TOPIC", "STATE", "PARTITIONS", "LAG", "PROBLEM"}, mirrorRow)
				s.noteHeldSelections(topics)
				if err == nil && slices.ContainsFunc(topics, func(t mirror.TopicStatus) bool { return t.Problem != "" }) {
					return errFindings
				}
				return err
			})
		},
	}
	f.register(cmd)
	return cmd
}

// noteHeldSelections prints the patterns that hold groups, unless they hold all.
func (s *session) noteHeldSelections(topics []mirror.TopicStatus) {
	byPatterns := map[string][]string{}
	for _, t := range topics {
		if t.HeldSelection != "" && t.HeldSelection != "*" {
			byPatterns[t.HeldSelection] = append(byPatterns[t.HeldSelection], t.Topic)
		}
	}
	for _, patterns := range slices.Sorted(maps.Keys(byPatterns)) {
		names := byPatterns[patterns]
		where := "topic " + names[0]
		if len(names) > 1 {
			where = fmt.Sprintf("%d topics, including %s", len(names), names[0])
		}
		fmt.Fprintf(s.err, "note: the groups that match %q are held in %s; to change that, restart mirror run with other --group or --exclude-group flags\n",
			patterns, where)
	}
}

func mirrorRow(t mirror.TopicStatus) []string {
	row := []string{t.Topic, string(t.State), "-", "-", "-"}
	if len(t.Partitions) > 0 {
		row[2], row[3] = fmt.Sprint(len(t.Partitions)), fmt.Sprint(t.Lag)
	}
	if t.Problem != "" {
		row[4] = t.Problem
	}
	return row
}
