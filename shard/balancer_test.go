package shard_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestShardsCompareTheirWorkOnlyIfTheNodeMayBalance(t *testing.T) {
	for name, c := range map[string]struct {
		setting        bool
		sendsPerSecond int
		rounds         int
	}{
		"a busy node":     {true, 100, 2},
		"an idle node":    {true, 20, 0},
		"the setting off": {false, 100, 0},
	} {
		t.Run(name, func(t *testing.T) {
			n := shardtest.New(t, 2, func(o *port.Options) { o.BalanceShards = c.setting })
			rounds, notifications := 0, 0
			n.Intercept = func(m *mail.Message) bool {
				switch m.Kind {
				case mail.MessageListWork:
					rounds++
				case mail.MessageShardBusy:
					notifications++
				}
				return false
			}
			partitions, sends := n.Create("t", 2).Partitions, 0
			for range 45 {
				for range c.sendsPerSecond {
					sends++
					produceAs(n, partitions[0].ID, sends, 0)
					produceAs(n, partitions[1].ID, sends, 0)
				}
				n.Clock.Advance(time.Second)
				n.RunUntilIdle()
			}
			if rounds != c.rounds || notifications != c.rounds {
				t.Errorf("got %d rounds and %d notifications, want %d of each", rounds, notifications, c.rounds)
			}
		})
	}
}
