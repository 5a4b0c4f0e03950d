package kafka

import (
	"encoding/json"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Each transaction has one message in each topic, and the producers keep one epoch throughout.
func TestBackupSplitsNoTransactionOfAnOlderClient(t *testing.T) {
	t.Parallel()
	b := startBroker(t)
	createTopic(t, newClient(t, b), "credits", 1)
	createTopic(t, newClient(t, b), "debits", 1)
	var stop atomic.Bool
	var producers sync.WaitGroup
	defer producers.Wait()
	defer stop.Store(true)
	for _, id := range []string{"a", "b", "c"} {
		c := newTransactional(t, b, id, transactionProtocols["old"]...)
		transfer := func() error {
			return errors.Join(c.BeginTransaction(), c.ProduceSync(within(t), &kgo.Record{Topic: "credits"}).FirstErr(),
				c.ProduceSync(within(t), &kgo.Record{Topic: "debits"}).FirstErr(), c.EndTransaction(within(t), kgo.TryCommit))
		}
		must(t, transfer())
		producers.Go(func() {
			for !stop.Load() {
				if err := transfer(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	directory := t.TempDir()
	for range 5 {
		var credits, debits struct{ Records int }
		output := json.NewDecoder(strings.NewReader(b.pulsectl("", "backup", directory, "-o", "json")))
		must(t, errors.Join(output.Decode(&credits), output.Decode(&debits)))
		if credits != debits || credits.Records == 0 {
			t.Fatalf("the backup has %d credits and %d debits", credits.Records, debits.Records)
		}
	}
}
