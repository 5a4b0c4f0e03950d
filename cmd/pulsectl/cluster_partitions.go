package main

import (
	"cmp"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
)

func newClusterPartitions(s *session) *cobra.Command {
	var filter operate.PartitionFilter
	cmd := &cobra.Command{
		Use:   "partitions [TOPIC...]",
		Short: "List partitions with their leaders, replicas and lag",
		Long: `Lists the partitions of the given topics (all topics by default), as reported by their
leaders. LAG is the number of messages that the slowest follower is behind. With -o json,
each follower's lag is shown in messages, bytes and seconds.`,
		Example: `  pulsectl cluster partitions orders
  pulsectl cluster partitions --unhealthy
  pulsectl cluster partitions --node 1 -o json`,
		ValidArgsFunction: s.topicNames,
		PreRun:            func(_ *cobra.Command, args []string) { filter.Topics = args },
		RunE: s.showCluster(func(c *operate.ClusterState) error {
			list, err := c.ListPartitions(filter)
			switch {
			case err != nil:
				return err
			case s.output == outputJSON:
				return cmp.Or(printJSON(s, list...), incomplete(c.Rejections()))
			}
			return cmp.Or(s.printPartitions(list), incomplete(c.Rejections()))
		}),
	}
	flags := cmd.Flags()
	flags.Uint32Var(&filter.Node, "node", 0, "show only partitions with a replica on this node")
	flags.BoolVar(&filter.Unhealthy, "unhealthy", false,
		"show only partitions that have no leader or are under-replicated")
	flags.BoolVar(&filter.Moving, "moving", false, "show only partitions that are moving or waiting to move")
	return cmd
}

func (s *session) printPartitions(list []operate.ClusterPartition) error {
	var rows [][]string
	for _, p := range list {
		var lag uint64
		for _, f := range p.Followers {
			lag = max(lag, f.LagRecords)
		}
		rows = append(rows, []string{p.Topic, strconv.Itoa(int(p.Partition)), nodeList(p.Leader),
			nodeList(p.Replicas...), nodeList(p.InSync...), strconv.FormatUint(lag, 10),
			strconv.FormatUint(p.SizeBytes, 10), nodeList(p.MovingTo...)})
	}
	return s.table([]string{"TOPIC", "PARTITION", "LEADER", "REPLICAS", "IN SYNC", "LAG", "BYTES",
		"MOVING TO"}, rows)
}
