package upgrade

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// produce sends 0, 1, 2 and so on through every restart. stop returns how many.
func (s *fixture) produce() (stop func() int) {
	client := s.Connect()
	producer := must(client.NewProducer(pulsemq.ProducerDeliveryTimeout(5 * time.Minute)))
	var stopped atomic.Bool
	var sending sync.WaitGroup
	sent := 0
	sending.Go(func() {
		for ; !stopped.Load(); sent++ {
			m := pulsemq.Message{Topic: "numbers", Value: []byte(strconv.Itoa(sent))}
			if _, err := producer.Send(s.Context(), &m); err != nil {
				s.Errorf("send %d: %v", sent, err)
				return
			}
			time.Sleep(time.Millisecond) // bounds the load
		}
	})
	s.Cleanup(sending.Wait)
	return func() int { stopped.Store(true); sending.Wait(); return sent }
}

func TestFromThePreviousReleaseAndBack(t *testing.T) {
	t.Parallel()
	old, current := previousRelease(t), currentRelease(t)
	s := &fixture{t, processtest.NewNode(t, withoutLogins)}
	s.with(old).Start()
	s.fill(old, "")
	s.ctl(old, "topic create numbers --partitions 1")
	stop := s.produce()

	// Each release follows the other's clean stop and its crash, and serves the other's pulsectl.
	const share = 20
	for round, programs := range []release{old, current, old, current, old, current} {
		other := map[release]release{old: current, current: old}[programs]
		s.ctl(other, fmt.Sprintf("topic create made-%d --config retention.ms=1h", round))
		s.ctl(other, "consume numbers --from end --follow -n 50") // this life has stored some too
		for _, group := range []string{"stream", "queue --queue"} {
			got := s.ctl(other, fmt.Sprintf("consume numbers -n %d -g %s", share, group))
			if got != numbers(round*share, (round+1)*share) {
				t.Fatalf("round %d: group %s goes on with\n%s", round, group, got)
			}
		}
		if round/2 == 1 {
			s.Crash()
		} else {
			s.Stop()
		}
		s.with(other).Start()
	}
	all := numbers(0, stop())
	if s.ctl(old, "consume numbers") != all || strings.Count(s.ctl(old, "topic list"), "made-") != 6 {
		t.Fatal("the previous release does not have all that was acknowledged, each once")
	}
	s.Stop()

	s.with(current).Start()
	s.wantLevel(core.LevelFloor)
	s.Ctl.Run("upgrade finalize --execute")
	s.Stop()
	if s.with(old).TryStart() == nil {
		t.Fatal("the previous release starts on a level that it does not know")
	}
	s.with(current).Start()
	if s.ctl(old, "consume numbers") != all {
		t.Fatal("records are missing after the upgrade is final")
	}
	s.wantContents(old)
}

// The previous release's nodes and this build's serve together, in both directions.
func TestRollingUpgradeAndRollback(t *testing.T) {
	t.Parallel()
	old, current := previousRelease(t), currentRelease(t)
	c, s := filledCluster(t, old)
	s.ctl(old, "topic create numbers --partitions 1")
	stop := s.produce()
	for _, to := range []release{current, old, current} {
		for _, n := range c.Nodes {
			n.Stop()
			to.install(n.Node)
			n.Start()
			c.Ctl.Run("cluster health --exit-when-healthy")
		}
	}
	s.wantLevel(core.LevelFloor)
	c.Ctl.Run("upgrade finalize --execute")
	if all := numbers(0, stop()); s.ctl(old, "consume numbers") != all {
		t.Fatal("the cluster does not have all that was acknowledged, each once")
	}
	s.wantContents(old)
}
