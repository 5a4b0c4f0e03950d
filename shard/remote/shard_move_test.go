package remote_test

import (
	"errors"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

func newMovingBroker(t *testing.T) *broker {
	b := newBrokerWithShards(t, 2, small)
	b.AllowMoves()
	b.produce(20)
	b.flush()
	b.wait(time.Second)
	return b
}

func (b *broker) move() bool { return b.MovePartition(b.id, 1-b.Owner(b.id).Options.Shard) }

func TestUploadsContinueInTheSameEpochOnAnotherShard(t *testing.T) {
	b := newMovingBroker(t)
	epoch := b.epoch()
	for range 3 {
		b.fail = func(*core.BucketOp) error { return errors.New("the bucket is down") }
		b.produce(20)
		if !b.move() {
			t.Fatal("the partition did not move")
		}
		b.fail = nil
		b.wait(pointInterval)
		b.wantProtected()
	}
	if s := b.status(); s.Fenced || b.epoch() != epoch {
		t.Errorf("the epoch is %d and the status is %+v, want epoch %d and no fence", b.epoch(), s, epoch)
	}
}

func TestAPartitionStaysOnItsShardUntilARequestedVerificationEnds(t *testing.T) {
	b := newMovingBroker(t)
	b.fail = func(*core.BucketOp) error { return errors.New("the bucket is down") }
	b.verify()
	b.wait(time.Second)
	if b.move() || !b.status().Verifying {
		t.Fatal("a move has ended the verification")
	}
	b.fail = nil
	if b.wait(pointInterval); b.status().Verifying || !b.move() {
		t.Errorf("the partition did not move after its verification: %+v", b.status())
	}
}
