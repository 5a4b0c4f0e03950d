package mirror

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// promptly returns options without a quiet period.
func promptly(waiting func([]Obstacle)) PromoteOptions {
	if waiting == nil {
		waiting = func([]Obstacle) {}
	}
	return PromoteOptions{Wait: processtest.Patience, Waiting: waiting}
}

func has(obstacles []Obstacle, reason Reason) bool {
	return slices.ContainsFunc(obstacles, func(o Obstacle) bool { return o.Reason == reason })
}

// startMirrored returns two fixtures with the topic t, whose mirror is not running.
func startMirrored(t *testing.T) (source, destination *fixture) {
	source, destination = startFixture(t), startFixture(t)
	source.create("t", 1)
	source.produce("t", 0, "a", "b")
	m := runMirror(source, destination, Options{Topics: Select(nil, []string{"unmirrored", "dead"})})
	awaitCopy(source, destination, "t", 2)
	m.stop()
	return source, destination
}

func TestPromotionWaitsForEachObstacle(t *testing.T) {
	source, destination := startMirrored(t)
	source.create("unmirrored", 1)
	source.commit("g", "t", 1)
	member, transaction := source.join("g", "t"), source.begin("t", "open")

	plan, err := newMirror(source, destination, Options{}).Plan(source.ctx, promptly(nil))
	must(t, err)
	if len(plan.Obstacles) != 2 || !has(plan.Obstacles, ReasonTransaction) || !has(plan.Obstacles, ReasonGroup) || plan.Executed {
		t.Fatalf("want a plan that waits for the transaction and the group, got %+v", plan)
	}
	impatient := promptly(nil)
	impatient.Wait = 0
	if _, err := newMirror(source, destination, Options{}).Promote(source.ctx, impatient); err == nil ||
		!strings.Contains(err.Error(), "nothing was promoted") {
		t.Fatalf("want the promotion to give up, got %v", err)
	}

	// Each step removes one obstacle, once nothing else is in the way.
	steps := []struct {
		reason Reason
		remove func()
	}{
		{ReasonGroup, func() {
			member.Close()
			source.commit("g", "t", 2)
			transaction = source.begin("t", "also open")
		}},
		{ReasonTransaction, func() { must(t, transaction.EndTransaction(source.ctx, kgo.TryCommit)) }},
	}
	must(t, transaction.EndTransaction(source.ctx, kgo.TryAbort))
	p, err := newMirror(source, destination, Options{}).Promote(source.ctx, promptly(func(obstacles []Obstacle) {
		if len(steps) > 0 && len(obstacles) == 1 && obstacles[0].Reason == steps[0].reason {
			steps[0].remove()
			steps = steps[1:]
		}
	}))
	must(t, err)
	if got, want := fmt.Sprint(len(steps), p.Executed, len(p.Topics), p.NotMirrored, p.Groups), "0 true 1 [unmirrored] [{g 1 0 false 0}]"; got != want {
		t.Fatalf("got %s, want %s", got, want)
	}
	if offset, _ := destination.committed("g", "t"); offset != 2 {
		t.Errorf("the group is at offset %d, want its last commit, 2", offset)
	}
	if got := destination.records("t"); len(got) != 3 {
		t.Errorf("want the committed transaction's message too, got %v", got)
	}

	destination.produce("t", 0, "new")
	destination.commit("g", "t", 0)
	again, err := newMirror(source, destination, Options{}).Promote(source.ctx, promptly(nil))
	must(t, err)
	if offset, _ := destination.committed("g", "t"); offset != 0 || len(again.Topics) != 0 || len(again.AlreadyPromoted) != 1 {
		t.Errorf("want a second promotion to change nothing, got offset %d and %+v", offset, again)
	}
}

func TestPromotionCopiesTheRestItself(t *testing.T) {
	source, destination := startMirrored(t)
	source.produce("t", 0, "c")
	topics, err := newMirror(source, destination, Options{}).Inspect(source.ctx)
	if must(t, err); len(topics) != 1 || topics[0].Lag != 1 {
		t.Errorf("want a lag of 1, got %+v", topics)
	}
	writes := 3
	o := promptly(func([]Obstacle) {
		if writes > 0 {
			source.produce("t", 0, "late")
			writes--
		}
	})
	o.Quiet = time.Nanosecond // the first attempt waits, even if the copy is already complete
	_, err = newMirror(source, destination, Options{}).Promote(source.ctx, o)
	must(t, err)
	if got := destination.records("t"); writes != 0 || len(got) != 6 {
		t.Errorf("want all 6 messages, got %v with %d writes left", got, writes)
	}
}

func TestPromotionDoesNotWaitForALastBatchThatCannotBeCompared(t *testing.T) {
	source, destination := startMirrored(t)
	source.alter("t", pulsemq.TopicChange{Set: map[string]string{"compression.validate": "false"}})
	_, err := source.admin.AppendBatch(source.ctx, "t", 0, kafkaBatch(t, 0, 1, -1, uint16(proto.CodecGzip), "not gzip"))
	must(t, err)
	m := runMirror(source, destination, Options{})
	destination.awaitBounds("t", "0-3")
	m.stop()
	if end, err := m.readTail(source.ctx, partitionKey{"t", 0}, 0, 3); end != nil || err != nil {
		t.Fatalf("want no tail to compare, got %+v and %v", end, err)
	}
	_, err = newMirror(source, destination, Options{}).Promote(source.ctx, promptly(nil))
	must(t, err)
}

func TestForcedPromotionNeedsNoSource(t *testing.T) {
	_, destination := startMirrored(t)
	force := func(topic string, execute bool) (*Promotion, error) {
		return New(nil, destination.admin, Options{Topics: Select([]string{topic}, nil), Timeout: processtest.Patience}).Force(destination.ctx, execute, 0)
	}
	if _, err := force("typo", true); !errors.Is(err, ErrNoMirrors) {
		t.Errorf("want an error for a name that matches no mirror, got %v", err)
	}
	for _, execute := range []bool{false, true} {
		p, err := force("t", execute)
		must(t, err)
		_, err = destination.admin.AppendBatch(destination.ctx, "t", 0, batchOf(t, "new"))
		if len(p.Topics) != 1 || p.Executed != execute || (err == nil) != execute {
			t.Errorf("execute=%v: got %+v, and a write returned %v", execute, p, err)
		}
	}
}

func TestQuietPeriodRestartsWithEachWrite(t *testing.T) {
	w, start := &quietWatch{period: 5 * time.Second}, time.Unix(1000, 0)
	for _, step := range []struct {
		second, mark int64
		want         string
	}{{0, 7, "[] false"}, {4, 7, "[] false"}, {5, 8, "[t] true"}, {9, 8, "[t] true"}, {11, 8, "[] true"}} {
		got := fmt.Sprint(w.busy(map[partitionKey]int64{{"t", 0}: step.mark}, start.Add(time.Duration(step.second)*time.Second)))
		if got != step.want {
			t.Errorf("after %d s: got %s, want %s", step.second, got, step.want)
		}
	}
}

func TestPromotionWaitsForAGroupWithoutMembersThatStillCommits(t *testing.T) {
	source, destination := startMirrored(t)
	source.commit("flink", "t", 0)
	commits, waited := int64(0), false
	o := promptly(func(obstacles []Obstacle) {
		if waited = waited || has(obstacles, ReasonGroup); commits < 2 {
			commits++
			source.commit("flink", "t", commits)
		}
	})
	o.Quiet = time.Nanosecond
	_, err := newMirror(source, destination, Options{}).Promote(source.ctx, o)
	if offset, _ := destination.committed("flink", "t"); err != nil || !waited || offset != 2 {
		t.Errorf("got %v, waited=%v and offset %d; want the promotion to wait for the last commit, 2", err, waited, offset)
	}
}
