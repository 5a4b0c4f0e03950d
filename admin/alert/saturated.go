package alert

import (
	"fmt"
	"strings"

	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/admin/words"
)

// saturated lasts long enough for the node to have balanced its shards, if that could help.
var saturated = condition{lowest, "pulsemq_shard_load", 5, ">", 0.9}

// namedShardsMax keeps the alert readable when all of a large node's shards are saturated.
const namedShardsMax = 3

var shardSaturated = &Alert{
	Name: "ShardSaturated", Severity: Watch, Scope: Node, PerShard: true, Page: "operations/tuning.md",
	Summary: "A shard on node %s is saturated",
	Meaning: "a shard has been more than 90% busy for 5 minutes",
	Check: "`pulsectl top` shows each shard's load and busiest partitions. The load includes time spent waiting for a CPU, " +
		"so also look for a CPU limit or another busy process.",
	Next: "A partition can use at most one core. If one partition fills the shard, add partitions to its topic, or look for a hot key with `pulsectl topic keys TOPIC`. " +
		"Otherwise, add shards and CPUs, or nodes. The node balances its shards by itself, unless broker.balance-shards is off or feature level 13 is not finalized.",
	when:  []condition{saturated},
	cause: saturatedShards,
}

// saturatedShards names a node's saturated shards, each with its busiest partition.
func saturatedShards(s *report.Status, node string) string {
	if fmt.Sprint(s.Broker.Node) != node {
		return ""
	}
	loads := s.Signals[saturated.signal()]
	var list []string
	for _, t := range s.Broker.Threads {
		if shard, isShard := t.Shard(); !isShard || !saturated.holds(loads[fmt.Sprint(shard)]) {
			continue
		}
		text := t.Name + " is at " + words.Percent(t.Busy)
		if len(t.Busiest) > 0 {
			text += ", and its busiest partition is " + t.Busiest[0].Name() + " at " + words.Percent(t.Busiest[0].Load)
		}
		list = append(list, text)
	}
	if more := len(list) - namedShardsMax; more > 0 {
		list = append(list[:namedShardsMax], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(list, "; ")
}
