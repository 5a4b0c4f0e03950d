package metadata

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

// apply applies commands as they come from the log.
func apply(t *testing.T, state *cluster.Metadata, commands ...cluster.Command) {
	t.Helper()
	for _, c := range commands {
		parsed, err := cluster.ParseCommand(cluster.AppendCommand(nil, c))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := state.Apply(parsed); err != nil {
			t.Fatal(err)
		}
	}
}

func TestOnlyTheStartupAfterAMigrationEndsTheRecoveredState(t *testing.T) {
	shard, state := &port.Shard{}, cluster.NewMetadata(cluster.Options{})
	shard.Options.Rules.Node, shard.Options.DirectoryID = 1, [16]byte{1}
	s := &Service{shard: shard, state: state, migration: migration{from: core.LevelFloor - 1}}
	rn := &raftNode{service: s, shard: shard}
	startUp := func(start uint64) {
		t.Helper()
		rn.startCount = start
		rn.history = rn.history.With(core.StartToken{Start: start, Value: 100 + start}, rn.registeredToken())
		rn.durableHistory = rn.history
		apply(t, state, &cluster.NodeStart{Node: 1, DirectoryID: [16]byte{1}, Start: start, Level: core.LevelNewest,
			History: rn.historyToRegister()})
		if !rn.registered() || rn.tokenPending() {
			t.Fatalf("startup %d would register again", start)
		}
	}
	apply(t, state, &cluster.FeatureFinalize{Level: core.LevelFloor - 1})
	startUp(1)

	const fetched = 1 + recoveredStartGap
	rn.history = &core.History{Since: fetched, Tokens: []core.StartToken{{Start: fetched, Value: recoveredToken}}}
	if startUp(fetched + 1); !rn.recovered() {
		t.Error("the startup that migrates has ended the recovered state, although it marks no replica as suspect")
	}
	apply(t, state, newRaise())
	s.migration = migration{}
	if startUp(fetched + 2); rn.recovered() {
		t.Error("the node is still recovered after an ordinary startup")
	}
}

// The lost majority may be alive. A controller that was forced while it migrated must not make it fence itself.
func TestAControllerIsStillForcedInTheStartupAfterAMigration(t *testing.T) {
	shard, state := &port.Shard{}, cluster.NewMetadata(cluster.Options{})
	apply(t, state, &cluster.FeatureFinalize{Level: core.LevelFloor - 1})
	shard.Options.Cluster = &port.Cluster{ForceController: state.Epoch()}
	warnsOther := func() bool {
		r := &remoteControl{service: &Service{state: state}, shard: shard}
		(&round{control: r, newest: 1, foreign: []string{"a snapshot of the lost majority"}}).judgeOwner()
		return r.ownership.warnsOther
	}
	if !warnsOther() {
		t.Error("the setting has changed the behavior before it took effect")
	}
	state.SkipAhead(time.Time{})
	if apply(t, state, newRaise()); warnsOther() {
		t.Error("the forced controller makes the other cluster fence itself")
	}
}
