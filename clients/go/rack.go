package pulsemq

import (
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// followerPause is how long a partition is read from its leader after its follower has failed.
const followerPause = 5 * time.Second

// ConsumerRack prefers replicas on brokers whose broker.rack matches, which reduces cross-zone
// traffic. Reading from a follower can add up to 200 ms of latency. The consumer falls back to the
// leader while the follower is down or lagging.
func ConsumerRack(rack string) ConsumerOption { return func(c *consumerConfig) { c.rack = rack } }

// source is like subscriber.leader, but may return a follower to read from instead.
func (p *part) source(now time.Time) (*conn.Conn, cluster.Partition) {
	k := p.consumer
	if p.follower = p.nearFollower(now); p.follower == 0 {
		return k.leader(p, now)
	}
	return k.links.get(p.follower, p),
		cluster.Partition{Leader: p.follower, LeaderEpoch: proto.LeaderEpochAnyReplica}
}

// nearFollower returns the follower to read from, or 0 for none. A consumer that stops at the
// leader's end offset doesn't wait for the follower to catch up: it reads what the follower has and
// then the rest from the leader.
func (p *part) nearFollower(now time.Time) uint32 {
	k := p.consumer
	if k.config.rack == "" || now.Before(p.leaderUntil) ||
		p.end >= 0 && p.highWatermark >= 0 && p.next >= p.highWatermark {
		return 0
	}
	t := k.client.cluster.Cached(p.topic)
	if t == nil || t.ID != p.id || int(p.number) >= len(t.Partitions) {
		return 0
	}
	return k.client.cluster.FollowerIn(k.config.rack, t.Partitions[p.number])
}

// leaveFollower switches to the leader after a failure. It returns false if the leader itself
// failed.
func (p *part) leaveFollower() bool {
	if p.follower == 0 {
		return false
	}
	p.follower, p.leaderUntil = 0, time.Now().Add(followerPause)
	return true
}

// returnToFollower ends a subscription at the leader when it is time to retry the follower. If that
// time is still ahead, it returns it.
func (p *part) returnToFollower(now time.Time) time.Time {
	if p.subscription != nil && p.follower == 0 && p.nearFollower(now) != 0 {
		p.unsubscribe()
	}
	if now.Before(p.leaderUntil) {
		return p.leaderUntil
	}
	return time.Time{}
}
