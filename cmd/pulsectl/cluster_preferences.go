package main

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func newClusterPreferences(s *session) *cobra.Command {
	return &cobra.Command{
		Use:   "preferences",
		Short: "Show the leaders' preferred racks, and pinned partitions",
		Long: `Lists the partitions that have preferred racks or a pin. STATUS is one of:

  ok          The leader is in a preferred rack.
  elsewhere   The leader is outside the preferred racks, although a replica is in one. That
              replica takes over once it is in sync and its node has been healthy for a minute.
  no-replica  No replica is in a preferred rack. Run pulsectl cluster balance to move one there.
  no-node     No node is in a preferred rack. Add one, or change the preference.
  pinned      A Kafka client chose the nodes, which takes precedence over racks.
  stale-pin   The pin is ignored, because a node was removed or the replication factor changed.
  no-leader   The partition is unavailable.`,
		Example: "  pulsectl cluster preferences",
		Args:    noArgument,
		RunE: s.showCluster(func(c *operate.ClusterState) error {
			all := c.Preferences()
			if s.output == outputJSON {
				return printJSON(s, all)
			}
			if _, err := fmt.Fprintln(s.out, "default racks:", cmp.Or(all.DefaultRacks, "none")); err != nil || len(all.Partitions) == 0 {
				return err
			}
			var rows [][]string
			for _, p := range all.Partitions {
				rows = append(rows, []string{p.Topic, fmt.Sprint(p.Partition), nodeList(p.Leader), cmp.Or(p.Rack, "-"),
					cmp.Or(p.Racks, "-"), nodeList(p.Pin...), p.Status})
			}
			return s.table([]string{"TOPIC", "PARTITION", "LEADER", "RACK", "PREFERRED", "PIN", "STATUS"}, rows)
		}),
	}
}

func newClusterPreferRacks(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "prefer-racks RACK,...",
		Short: "Keep leaders in the given racks by default",
		Long: `Sets the default of the topic setting leader.racks, and balances the cluster. The default
applies to existing, new and internal topics, unless they have their own setting.`,
		Example: "  pulsectl cluster prefer-racks zone-a,zone-b --execute\n  pulsectl cluster prefer-racks --undo --execute",
	}
	undo := cmd.Flags().Bool("undo", false, "remove the default")
	return s.ordering(cmd, func(args []string) (*clusterCommand, error) {
		if *undo != (len(args) == 0) || len(args) > 0 && args[0] == "" {
			return nil, usagef("expected either a comma-separated list of racks or --undo, got %q", args)
		}
		command := balanceCommand(pulsemq.PreferRacks(args...))
		command.setting = "default racks: " + cmp.Or(strings.Join(args, ","), "none")
		return command, nil
	})
}

func newClusterUnpin(s *session) *cobra.Command {
	return s.ordering(&cobra.Command{
		Use:   "unpin TOPIC",
		Short: "Release a topic from the nodes that a Kafka client assigned",
		Long: `Removes the pins of a topic's partitions, and balances the cluster. Those partitions can't
be pinned again. pulsectl cluster preferences lists the pins.`,
		Example:           "  pulsectl cluster unpin orders --execute",
		Args:              oneArgument("TOPIC"),
		ValidArgsFunction: s.topicNames,
	}, func(args []string) (*clusterCommand, error) {
		return &clusterCommand{change: pulsemq.UnpinTopic(args[0]), outcome: func(c *operate.ClusterState) (string, error) {
			if c.Balancing {
				return "", nil
			}
			return "topic " + args[0] + " has no pins", nil
		}}, nil
	})
}
