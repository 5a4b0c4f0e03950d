package main

import (
	"maps"
	"reflect"
	"slices"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

const mirrorState = "pulsectl mirror sets it on the mirror route"

// These settings are in no feature, for the given reasons.
var (
	otherTopicSettings = map[string]string{
		"retention.ms":               "the age action sets it",
		"remote.log.copy.disable":    "it is Kafka's name for remote.storage.enable=false",
		"mirror":                     mirrorState,
		"mirror.source.id":           mirrorState,
		"mirror.source.ages":         mirrorState,
		"mirror.held.groups":         mirrorState,
		"mirror.held.selection":      mirrorState,
		"mirror.released.groups":     mirrorState,
		"mirror.max.lag.ms":          mirrorState,
		"mirror.selection":           mirrorState,
		"mirror.problem":             mirrorState,
		"mirror.divergence":          mirrorState,
		"mirror.caught.up":           mirrorState,
		"mirror.promoted.offsets":    mirrorState,
		"dead.letter.former.sources": "the broker sets it, and the tests of admin/backup cover it",
		"mirror.keep.history":        "it makes a mirror differ from its source on purpose",
		"mirror.own.settings":        "it makes a mirror differ from its source on purpose",
	}
	otherGroupSettings = map[string]string{
		"paused":         "the pause action sets it",
		"filter.backlog": "the refilter action sets it",
	}
)

func TestEverySettingIsCoveredOrExempt(t *testing.T) {
	var topicKeys, groupKeys []string
	for _, key := range core.TopicKeys() {
		topicKeys = append(topicKeys, key.Name)
	}
	for _, key := range core.QueueGroupKeys() {
		groupKeys = append(groupKeys, key.Name)
	}
	compare := func(kind string, keys []string, covered, exempt map[string]string) {
		for _, key := range keys {
			if (covered[key] == "") == (exempt[key] == "") {
				t.Errorf("the %s setting %s must be either in a feature or exempt with a reason", kind, key)
			}
		}
		for key := range exempt {
			if !slices.Contains(keys, key) {
				t.Errorf("the exempt %s setting %s does not exist", kind, key)
			}
		}
	}
	topic, group := settingsOf(history{features: partNames()}, "orders")
	compare("topic", topicKeys, topic, otherTopicSettings)
	compare("group", groupKeys, group, otherGroupSettings)
}

func TestFixedSeedsCoverEveryPairOnEveryRoute(t *testing.T) {
	histories := coveringHistories()
	for _, r := range pairRoutes {
		missing := possiblePairs()
		for _, h := range histories {
			if h.route == r.name {
				covered := pairsOf(h.sureParts())
				maps.DeleteFunc(missing, func(pair [2]string, _ bool) bool { return covered[pair] })
			}
		}
		if len(missing) > 0 {
			t.Errorf("the route %s lacks %v", r.name, missing)
		}
	}
}

func TestFixedSeedsRunEveryClusterPartOnEveryRoute(t *testing.T) {
	histories := coveringHistories()
	for _, r := range pairRoutes {
		for _, part := range slices.Concat(clusterParts, sideParts) {
			if !slices.ContainsFunc(histories, func(h history) bool {
				return h.route == r.name && h.has("cluster") && slices.Contains(h.sureParts(), part)
			}) {
				t.Errorf("no cluster on the route %s has %s", r.name, part)
			}
		}
	}
}

func TestPrintedHistoryCanBeRunAgain(t *testing.T) {
	for seed := range 20 {
		want := generate(seed)
		got, err := parseHistory(want.String())
		if got.seed = seed; err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %v, %v, want %v", got, err, want)
		}
	}
	for _, text := range []string{"send:1", "backup:0 sned:1", "backup:0 / / /"} {
		if _, err := parseHistory(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func TestShrinkKeepsOnlyTheCause(t *testing.T) {
	for seed := range 20 {
		h := generate(seed)
		parts := h.parts()
		cause := union([]string{parts[0], "send", parts[len(parts)-1]}, nil)
		got := shrink(t.Context(), h, func(candidates []history) (failing []int) {
			for i, c := range candidates {
				if !slices.ContainsFunc(cause, func(name string) bool { return !slices.Contains(c.parts(), name) }) {
					failing = append(failing, i)
				}
			}
			return failing
		})
		if !slices.Equal(slices.Sorted(slices.Values(got.parts())), cause) {
			t.Errorf("seed %d shrinks to %v, want only %v", seed, got, cause)
		}
	}
}

func TestRecoveryMayGoBackOnlyToTheProtectedState(t *testing.T) {
	all := facts{}
	job := all.get("job 1")
	expect := func(want string, values ...string) {
		t.Helper()
		got := ""
		if f := all.compare(observed{"job 1": values}); f != nil {
			got = f.kind
		}
		if got != want {
			t.Errorf("finding %v where %v is allowed: got the failure %q, want %q", values, job.allowed, got, want)
		}
	}
	expect("wrong job", ready)
	job.set(ready)
	expect("")
	all.protect()
	job.set(dead)
	expect("", ready)
	expect("", dead)
	expect("lost job")
	all.protect()
	expect("wrong job", ready)
	expect("wrong job", dead, dead)
}

func TestAWorkerStaysForAJobWhoseKeyIsAboutToBeFree(t *testing.T) {
	for delayed, want := range []bool{true, false} {
		if got := busy(pulsemq.QueuePartition{KeyWaiting: 1, Delayed: uint64(delayed)}); got != want {
			t.Errorf("with %d retrying jobs, busy is %v, want %v", delayed, got, want)
		}
	}
}
