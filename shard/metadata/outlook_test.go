package metadata

import (
	"reflect"
	"testing"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
)

// oneWorker has room for one job.
type oneWorker struct{ job core.Job }

func (w *oneWorker) Submit(job core.Job) bool {
	if w.job != nil {
		return false
	}
	w.job = job
	return true
}

// unbalancedCluster has two nodes, and all partitions are on the first.
func unbalancedCluster(t *testing.T, partitions uint32) *cluster.Metadata {
	config := core.DefaultConfig(core.Machine{CPUs: 1, MemoryBytes: core.GiB})
	m := cluster.NewMetadata(cluster.Options{Defaults: config.TopicDefaults()})
	for _, command := range []cluster.Command{
		&cluster.FeatureFinalize{Level: core.LevelCluster},
		&cluster.NodeStart{Node: 1, DirectoryID: [16]byte{1}, Start: 1, Level: core.LevelCluster},
		&cluster.NodeStart{Node: 2, DirectoryID: [16]byte{2}, Start: 1, Level: core.LevelCluster},
		&cluster.TopicCreate{Topic: core.TopicID{1}, Name: "orders", Partitions: partitions, Replicas: 1, Leader: 1},
	} {
		if _, err := m.Apply(command); err != nil {
			t.Fatalf("%T: %v", command, err)
		}
	}
	return m
}

func TestAShardWithoutAFreeWorkerPlansOnlyOneRound(t *testing.T) {
	worker, command := &oneWorker{}, &cluster.BalanceSet{On: true}
	s := &Service{shard: &port.Shard{Ports: port.Ports{Workers: worker}}, state: unbalancedCluster(t, inlinePartitionsMax+2)}
	oneRound := listMoves(s.state.Preview(command, cluster.Rules{}.Conditions()).Moves)
	allRounds := listMoves(s.state.Forecast(command, cluster.Rules{}.Conditions()).Moves)
	if len(oneRound) == 0 || len(oneRound) >= len(allRounds) {
		t.Fatalf("one round has %d of %d moves, want some but not all", len(oneRound), len(allRounds))
	}

	var byWorker, byShard []proto.PartitionMove
	s.withOutlook(command, func(moves []proto.PartitionMove, _ []proto.BlockedMove) { byWorker = moves })
	if worker.job == nil || byWorker != nil {
		t.Fatal("the shard planned the moves although a worker was free")
	}
	s.withOutlook(command, func(moves []proto.PartitionMove, _ []proto.BlockedMove) { byShard = moves })
	if !reflect.DeepEqual(byShard, oneRound) {
		t.Errorf("the shard listed %d moves, want the %d of one round", len(byShard), len(oneRound))
	}
	worker.job.Run()
	worker.job.Done()
	if !reflect.DeepEqual(byWorker, allRounds) {
		t.Errorf("the worker listed %d moves, want the %d of all rounds", len(byWorker), len(allRounds))
	}
}
