package kafka

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
)

// testLimits checks that a producer that exceeds a limit gets a permanent error and commits nothing.
func testLimits(t *testing.T, b *broker, name string) {
	for want, c := range map[error]*kgo.Client{
		kerr.InvalidTransactionTimeout:  newTransactional(t, b, name, kgo.TransactionTimeout(time.Hour+time.Second)),
		kerr.ClusterAuthorizationFailed: newTransactional(t, b, strings.Repeat("x", core.TransactionalIDBytesMax+1)),
	} {
		if _, _, err := c.ProducerID(within(t)); !errors.Is(err, want) {
			t.Errorf("initializing a producer: got %v, want %v", err, want)
		}
	}
	// The first case also creates the internal topic that the second one needs.
	for _, x := range []struct {
		record *kgo.Record
		want   error
	}{
		{&kgo.Record{Topic: name, Value: make([]byte, 2<<20)}, kerr.MessageTooLarge},
		{&kgo.Record{Topic: core.TransactionsTopic}, kerr.InvalidRequest},
	} {
		c := newTransactional(t, b, name, kgo.ProducerBatchMaxBytes(4<<20),
			kgo.ProducerBatchCompression(kgo.NoCompression()))
		begin(t, c, name, "aborted")
		if err := c.ProduceSync(within(t), x.record).FirstErr(); !errors.Is(err, x.want) {
			t.Errorf("a record for %s: got %v, want %v", x.record.Topic, err, x.want)
		}
		must(t, c.EndTransaction(within(t), kgo.TryAbort))
	}
	spread(t, b, name, "plain")
	expectValues(t, b, name, "plain", readCommitted)
}

// Clients reject these features themselves if the broker doesn't offer their requests.
func testExcludedFeatures(t *testing.T, b *broker) {
	const twoPhaseCommitVersion = 6 // of InitProducerId (KIP-939)
	c := dial(t, b.kafka)
	for _, offer := range c.offered() {
		if key := kmsg.Key(offer.ApiKey); key == kmsg.WriteTxnMarkers ||
			key == kmsg.InitProducerID && offer.MaxVersion >= twoPhaseCommitVersion {
			t.Errorf("the broker offers %s up to version %d", key.Name(), offer.MaxVersion)
		}
	}
	if response, err := c.try(&kmsg.WriteTxnMarkersRequest{}); err == nil {
		t.Errorf("WriteTxnMarkers got %+v, want the connection closed", response)
	}
}
