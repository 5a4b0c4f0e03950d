package cluster

import (
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func TestGroupsTopicIsAsReplicatedAsUserTopics(t *testing.T) {
	m := newTestCluster(t, 7)
	groups, err := m.PlanGroups(topicID(9), testRules)
	if err != nil {
		t.Fatal(err)
	}
	applyAll(t, m, groups)
	expect := func(when string, want int) {
		t.Helper()
		carryOut(t, m, down())
		if got := len(m.View().TopicByName(core.GroupsTopic).Partitions[0].Voters); got != want {
			t.Errorf("%s: the groups have %d replicas, want %d", when, got, want)
		}
		if moves := restored(t, m).Moves(down().Conditions()).Moves; len(moves) > 0 {
			t.Errorf("%s: a restored node plans %d moves, want none", when, len(moves))
		}
	}
	orders := createPlaced(t, m, "orders", 1, 1, 5)
	expect("before the upgrade is finalized", 3)
	applyAll(t, m, &FeatureFinalize{core.LevelSafeguards})
	expect("with a topic of 5 replicas", 5)
	createPlaced(t, m, "ledger", 2, 1, 7)
	expect("with a topic of 7 replicas", 7)
	applyAll(t, m, &TopicDelete{topicID(2)})
	expect("after its deletion", 5)
	applyAll(t, m, &FactorSet{orders.ID, 4})
	expect("with a topic of 4 replicas", 3)
}

func TestTransactionsTopicNeedsItsLevelAndFollowsTheCluster(t *testing.T) {
	m := newTestCluster(t, 5)
	applyAll(t, m, &FeatureFinalize{core.LevelSafeguards})
	_, err := m.PlanTransactions(topicID(9), testRules)
	if err == nil || !strings.Contains(err.Text, "pulsectl upgrade finalize") {
		t.Fatalf("below the level: got %v, want an error that names pulsectl upgrade finalize", err)
	}
	applyAll(t, m, &FeatureFinalize{core.LevelTransactions})
	create, err := m.PlanTransactions(topicID(9), testRules)
	if err != nil {
		t.Fatal(err)
	}
	applyAll(t, m, create)
	expect := func(when string, want int) {
		t.Helper()
		carryOut(t, m, down())
		if got := len(m.View().TopicByName(core.TransactionsTopic).Partitions[0].Voters); got != want {
			t.Errorf("%s: the topic has %d replicas, want %d", when, got, want)
		}
	}
	expect("at first", 3)
	createPlaced(t, m, "orders", 1, 1, 5)
	expect("with a topic of 5 replicas", 5)
	applyAll(t, m, &TopicDelete{topicID(1)})
	expect("after its deletion", 3)
}
