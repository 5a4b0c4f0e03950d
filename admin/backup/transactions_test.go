package backup

import (
	"strings"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

func TestBackupRejectsTheTransactionsTopic(t *testing.T) {
	j := Job{Dir: t.TempDir(), Topics: []string{"orders", core.TransactionsTopic}}
	if _, err := j.Backup(t.Context()); err == nil || !strings.Contains(err.Error(), "is internal") {
		t.Errorf("got %v, want an error about the internal topic", err)
	}
}

func TestBackupWaitsForOpenTransactions(t *testing.T) {
	var stable []int64
	describe := func() (pulsemq.TopicDescription, error) {
		p := pulsemq.PartitionDescription{HighWatermark: stable[0], ActualHighWatermark: 50}
		if len(stable) > 1 {
			stable = stable[1:]
		}
		return pulsemq.TopicDescription{Partitions: []pulsemq.PartitionDescription{p}}, nil
	}

	// The transaction at offset 12 began after the backup, which does not wait for it.
	stable = []int64{2, 8, 12}
	p := pulsemq.PartitionDescription{HighWatermark: 2, ActualHighWatermark: 9}
	if err := awaitTransactions(&p, time.Minute, describe); err != nil || p.HighWatermark != 9 || stable[0] != 12 {
		t.Errorf("got end offset %d at stable offset %d and error %v, want 9 at 12", p.HighWatermark, stable[0], err)
	}

	stable, p.HighWatermark = []int64{2}, 2
	err := awaitTransactions(&p, time.Millisecond, describe)
	if want := "starts at offset 2 is still open after 1ms"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}
