package native

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

func TestADryRunWithoutAnEpochIsNeverStale(t *testing.T) {
	for _, validateOnly := range []bool{false, true} {
		b := newBench(t, benchOptions{})
		b.shards[0].keep = true
		s, c := b.connect()
		b.ask(s, c, 2, &proto.ApplyChangesRequest{ValidateOnly: validateOnly,
			Items: []proto.ChangeItem{{Op: proto.ChangeOpCreateTopic, Name: "orders"}}})
		if epoch := b.shards[0].seen[0].Body.(*mail.Batch).MetadataEpoch; validateOnly != (epoch == 0) {
			t.Errorf("with validate_only %v, the shard got the epoch %d, want 0 only for a dry run", validateOnly, epoch)
		}
	}
}
