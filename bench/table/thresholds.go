package table

import (
	"github.com/pulsemq/pulsemq/bench/report"
)

// Figure names. They appear in the JSON output and must not change.
const (
	figureBroker   = "broker"
	figureShare    = "of the echo ceiling"
	figureAbove    = "broker's p50 above the raw p50"
	figureClient   = "broker and client"
	figureP99      = "p99"
	figureP999     = "p99.9"
	figureSingles  = "produce, single messages"
	figureBatches  = "produce, batches of 1000"
	figureFetch    = "fetch"
	figureResident = "resident memory"
	figureCPU      = "broker's processors"
	// covers the whole row and the whole machine
	figureStolen    = "processors that the host took away"
	figureMembers   = "broker and members"
	figureQueue     = "end to end"
	figureSettled   = "until the group has settled"
	figurePause     = "latest record of a partition that stays"
	figureLeft      = "heap above what it was before"
	figureResponses = "until every partition answers"

	figureScrape        = "slowest scrape"
	figureResumed       = "time until delivery resumes"
	figureSlowdown      = "p50, ratio to alone"
	figureBulkKept      = "bulk writer, ratio to alone"
	figureRejected      = "rejected"
	figureBusiestShare  = "busiest replication thread's share"
	figureCPUPerMessage = "broker CPU per message"

	figureFactor   = "of factor 1"
	figureAbove99  = "broker's p99 above the raw p99"
	figureKill     = "kill -9"
	figureSilent   = "silent node"
	figureTransfer = "planned transfer"

	figureOfUntiered     = "ratio to untiered"
	figureOfLocal        = "ratio to a local replay"
	figureOfDownloads    = "ratio to four parallel GETs"
	figureOfShortHistory = "ratio to the short history"
	figureP99Slowdown    = "p99, ratio to alone"
	figureRequestsPerGiB = "requests per GiB"
)

// threshold is a regression threshold for the median of a row's figure.
type threshold struct {
	row, figure string
	bound       *report.Bound
}

// residentMax bounds a saturated broker's memory in megabytes. Most of it is one shard's tail cache.
const residentMax = 1500

// thresholds lists the thresholds in row order. They are not published.
var thresholds = []threshold{
	{"batch-none", figureBroker, report.AtLeast(3e6)},
	{"batch-none", figureShare, report.AtLeast(0.70)},
	{"batch-batch", figureBroker, report.AtLeast(3e6)},
	{"batch-batch", figureShare, report.AtLeast(0.70)},
	{"batch-sync", figureBroker, report.AtLeast(2e6)},
	{"batch-sync", figureShare, report.AtLeast(0.40)},
	{"batch-sync", figureP99, report.AtMost(200)},
	{"batch-sync", figureResident, report.AtMost(residentMax)},
	{"single-sync", figureP99, report.AtMost(40)},
	{"single-sync", figureResident, report.AtMost(residentMax)},
	{"single-sync", figureBroker, report.AtLeast(500e3)},
	{"single-sync", figureCPUPerMessage, report.AtMost(2.8)},
	{"one-sync", figureAbove, report.AtMost(0.3)},
	{"one-sync", figureP99, report.AtMost(2)},
	{"sdk-sync", figureBroker, report.AtLeast(1e6)},
	{"tls", figureTLSBatches, report.AtLeast(0.55)},
	{"tls", figureTLSSingles, report.AtLeast(0.80)},
	{"fetch-cold", figureBroker, report.AtLeast(1200)},
	{"fetch-tail", figureBroker, report.AtLeast(2000)},
	{"fetch-sdk", figureClient, report.AtLeast(2e6)},
	{"group", figureMembers, report.AtLeast(1e6)},
	{"group-change", figureSettled, report.AtMost(2)},
	{"group-change", figurePause, report.AtMost(100)},
	// an idle broker's heap varies by this much
	{"group-lives", figureLeft, report.AtMost(4)},
	{"group-expiry", figureLeft, report.AtMost(4)},
	{"group-scrape", figureScrape, report.AtMost(1000)},
	{"queue", figureQueue, report.AtLeast(100e3)},
	{"queue-order", figureOrdered, report.AtLeast(0.70)},
	{"scheduled-backlog", figureResumed, report.AtMost(5)},
	{"scheduled-accuracy", figureP99, report.AtMost(50)},
	{"open-loop", figureP99, report.AtMost(5)},
	{"open-loop", figureP999, report.AtMost(15)},
	{"million", "rate", report.AtLeast(990_000)},
	{"million-bulk", "rate", report.AtLeast(990_000)},
	{"light-load", figureCPU, report.AtMost(0.12)},
	{"mixed-bulk", figureSlowdown, report.AtMost(4)},
	{"mixed-bulk", figureBulkKept, report.AtLeast(0.70)},
	{"mixed-cold", figureSlowdown, report.AtMost(3)},
	{"mixed-compaction", figureSlowdown, report.AtMost(3)},
	{"threads", figureResident, report.AtMost(500)},
	{"threads", figureRejected, report.AtMost(0)},
	{"objects", figureSingles, report.AtMost(0.01)},
	{"objects", figureBatches, report.AtMost(0.01)},
	{"objects", figureFetch, report.AtMost(0.01)},
	// the clock's ticks and the metrics' own sampling
	{"idle", figureCPU, report.AtMost(0.02)},
	{"idle", figureResident, report.AtMost(100)},
	{"idle-partitions", figureResident, report.AtMost(500)},
	{"restart", figureResponses, report.AtMost(5)},
	{"cluster-batch", figureFactor, report.AtLeast(0.33)},
	{"cluster-single", figureFactor, report.AtLeast(0.45)},
	{"cluster-single", figureP99, report.AtMost(80)},
	{"cluster-wide", figureFactor, report.AtLeast(0.35)},
	{"cluster-one", figureAbove, report.AtMost(0.45)},
	{"cluster-one", figureAbove99, report.AtMost(2)},
	{"cluster-clients", figureQueue, report.AtLeast(9500)},
	{"cluster-failover", figureKill, report.AtMost(1000)},
	{"cluster-failover", figureSilent, report.AtMost(5000)},
	{"cluster-failover", figureTransfer, report.AtMost(50)},
	{"cluster-idle", figureCPU, report.AtMost(0.01)},
	{"cluster-idle", figureResident, report.AtMost(500)},
	{"cluster-rebuild", figureSlowdown, report.AtMost(3)},
	{"cluster-threads", figureCPUPerMessage, report.AtMost(6)},
	{"cluster-replication", figureBusiestShare, report.AtMost(0.30)},
	{"tiered-upload", figureOfUntiered, report.AtLeast(0.30)},
	{"tiered-upload", figureRequestsPerGiB, report.AtMost(75)},
	{"tiered-replay", figureOfLocal, report.AtLeast(0.50)},
	{"tiered-replay", figureRequestsPerGiB, report.AtMost(400)},
	{"tiered-distant", figureOfDownloads, report.AtLeast(0.70)},
	{"tiered-distant", figureRequestsPerGiB, report.AtMost(400)},
	{"tiered-latency", figureP99Slowdown, report.AtMost(2)},
	{"tiered-outage", figureP99Slowdown, report.AtMost(1.1)},
	{"tiered-replica", figureOfShortHistory, report.AtMost(1.5)},
	{"tiered-restore", figureOfShortHistory, report.AtMost(1.5)},
}

// checkThresholds compares a row's figures with their thresholds.
func checkThresholds(row *report.Row) {
	for _, t := range thresholds {
		if f := row.Figure(t.figure); f != nil && t.row == row.Name {
			f.Check(t.bound)
		}
	}
}
