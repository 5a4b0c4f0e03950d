package table

import (
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/bench/report"
)

// threadKinds are the prefixes of the broker's thread names. Release 0.2 does not name its threads.
var threadKinds = []string{"shard", "reactor", threadReplication}

const threadReplication = "replication"

// brokerCPU adds the broker's CPU time per message and per thread, if they are known. For a
// cluster, they are the mean per node.
func brokerCPU(row *report.Row, results runs) {
	if first := results[0]; first.BrokerCPUSeconds == 0 && len(first.BrokerThreadSeconds) == 0 {
		return
	}
	results.add(row, figureCPUPerMessage, quantity{report.UnitMicros, func(r *report.Result) float64 {
		return perMessage(r.BrokerCPUSeconds, r)
	}})
	named := false
	for _, kind := range threadKinds {
		count := len(threadSeconds(results[0], kind))
		if count == 0 {
			continue
		}
		named = true
		results.add(row, kind+" threads", quantity{report.UnitCores, func(r *report.Result) float64 {
			return cores(sum(threadSeconds(r, kind)), r)
		}})
		if count > 1 {
			results.add(row, "busiest "+kind+" thread", quantity{report.UnitCores,
				func(r *report.Result) float64 { return cores(busiest(r, kind), r) }})
		}
	}
	if named {
		// The remainder includes threads that have exited, such as the kernel's io_uring workers.
		results.add(row, "other threads", quantity{report.UnitCores, func(r *report.Result) float64 {
			remainder := r.BrokerCPUSeconds
			for _, kind := range threadKinds {
				remainder -= sum(threadSeconds(r, kind))
			}
			return cores(max(remainder, 0), r)
		}})
	}
}

// perMessage converts the CPU time of a run to microseconds per message.
func perMessage(cpuSeconds float64, r *report.Result) float64 {
	return 1e6 * cpuSeconds / float64(max(r.Records, 1))
}

// threadSeconds returns the CPU time of each of the broker's threads of one kind.
func threadSeconds(r *report.Result, kind string) (seconds []float64) {
	for name, used := range r.BrokerThreadSeconds {
		if strings.HasPrefix(name, kind+"-") {
			seconds = append(seconds, used)
		}
	}
	return seconds
}

// busiest returns the CPU time of the busiest thread of one kind.
func busiest(r *report.Result, kind string) float64 {
	return slices.Max(append(threadSeconds(r, kind), 0))
}

func sum(values []float64) (total float64) {
	for _, v := range values {
		total += v
	}
	return total
}
