package kafka

import (
	"flag"
	"maps"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

var differences = flag.Bool("differences", false, "run the scenarios of differences.md")

// scenarios maps the names in differences.md to their steps.
type scenarios map[string]func(*scenario)

// commonScenarios run in the phases healthy, retention and node-down.
var commonScenarios = scenarios{
	"acks":              everyAcksSettingDelivers,
	"steady-stream":     steadyStreamArrivesOnceAndInOrder,
	"large-batches":     largeBatchesPassSmallFetchLimits,
	"follower":          consumerInARackReadsEverything,
	"timestamps":        lookupsFindOldTimestamps,
	"delete-records":    deleteRecordsKeepsTheRestOfABatch,
	"compaction":        compactionKeepsTheLatestValues,
	"classic-group":     groupResumesAtItsCommits,
	"consumer-group":    using(groupResumesAtItsCommits, consumerProtocol...),
	"protocol-switch":   protocolSwitchKeepsOffsets,
	"offset-reset":      offsetsMoveInBothDirections,
	"share-group":       shareGroupRedeliversUnfinishedRecords,
	"share-reset":       shareGroupResumesAtAReset,
	"transaction":       openTransactionCommitsWhole,
	"old-transaction":   using(openTransactionCommitsWhole, transactionProtocols["old"]...),
	"fencing":           successorDiscardsOutputAndOffsets,
	"old-fencing":       using(successorDiscardsOutputAndOffsets, transactionProtocols["old"]...),
	"abandoned":         abandonedTransactionTimesOut,
	"new-topics":        newTopicsAndPartitionsAreUsable,
	"two-replicas":      twoReplicasSurviveAFailure,
	"reassignment":      reassignmentKeepsMessagesAndOffsets,
	"settings":          settingsReadBackAsGiven,
	"listings":          listingsAreComplete,
	"manual-assignment": topicGetsItsAssignedReplicas,
}

// readBackScenarios run in the phases healthy and node-down.
var readBackScenarios = scenarios{
	"read-offsets":       offsetsReadBack,
	"read-deleted-group": deletedGroupHasNoOffsets,
	"read-recreated":     recreatedTopicStartsOver,
	"read-settings":      everySettingReadsBack,
}

// healthyReadBackScenarios run only in the phase healthy.
var healthyReadBackScenarios = scenarios{
	"read-lists":    listSettingsReadBack,
	"read-defaults": brokerDescribesNewTopics,
	"read-acls":     aclsReadBack,
	"read-quotas":   quotasReadBack,
}

// phases run in this order. The fault happens once all scenarios of the phase wait for it or have ended.
var phases = []struct {
	name      string
	scenarios []scenarios
	expired   bool // retention empties each topic before its scenario starts
	fault     func(*comparedCluster)
}{
	{name: "healthy", scenarios: []scenarios{commonScenarios, readBackScenarios, healthyReadBackScenarios,
		{"unrelated-acl": unrelatedACLKeepsConnections}}},
	{name: "retention", expired: true, scenarios: []scenarios{commonScenarios, {
		"replay":           replayStartsLate,
		"long-transaction": transactionOutlastsRetention,
	}}},
	{name: "node-down", fault: func(c *comparedCluster) { c.crash() }, scenarios: []scenarios{commonScenarios, readBackScenarios, {
		"idle-clients":        idleClientsContinueInAnEmptiedTopic,
		"offline-consumer":    groupReadsPastAnOfflinePartition,
		"offline-share":       shareGroupReadsPastAnOfflinePartition,
		"offline-lag":         scrapeIgnoresUnusedTopics,
		"offline-deletion":    groupIsUsableAfterADeletionAttempt,
		"offline-transaction": producerRestartsWithAnOfflineInput,
	}}},
	{name: "shutdown", scenarios: []scenarios{{"stopping-node": stoppingNodeRedirectsTopicCreation}}},
}

// An ordinary client gets the same outcome from both brokers, although they work differently.
func TestDifferences(t *testing.T) {
	if !*differences {
		t.Skip("make kafka-differences runs this")
	}
	t.Run("PulseMQ", func(t *testing.T) { runPhases(t, startComparedPulseMQ(t)) })
	t.Run("Kafka", func(t *testing.T) { runPhases(t, startComparedKafka(t)) })
}

func runPhases(t *testing.T, c *comparedCluster) {
	for _, phase := range phases {
		all := scenarios{}
		for _, more := range phase.scenarios {
			maps.Copy(all, more)
		}
		t.Run(phase.name, func(t *testing.T) {
			c.ensureRunning(t)
			// Scenarios wait for each other, so they can't be subject to the limit of t.Parallel.
			var preparing, running sync.WaitGroup
			faulted := make(chan struct{})
			defer running.Wait()
			defer close(faulted)
			for name, steps := range all {
				preparing.Add(1)
				prepared := sync.OnceFunc(preparing.Done)
				running.Go(func() {
					defer prepared()
					t.Run(name, func(t *testing.T) {
						s := newScenario(t, c, phase.name+"."+name)
						if s.expired = phase.expired; phase.fault != nil {
							s.fault = func() { prepared(); <-faulted }
						}
						steps(s)
					})
				})
			}
			if preparing.Wait(); phase.fault != nil {
				phase.fault(c)
			}
		})
	}
}

// using returns the same steps with more options for their clients.
func using(steps func(*scenario), options ...kgo.Opt) func(*scenario) {
	return func(s *scenario) {
		s.options = options
		steps(s)
	}
}
