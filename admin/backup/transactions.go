package backup

import (
	"errors"
	"fmt"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// awaitTransactions waits until the transactions that were open when p was described have ended, and
// then raises p.HighWatermark to include their records. A transaction becomes visible one partition
// at a time. Without the wait, a backup could save its input as consumed and miss its output.
func awaitTransactions(p *pulsemq.PartitionDescription, timeout time.Duration,
	describe func() (pulsemq.TopicDescription, error)) error {
	deadline := time.Now().Add(timeout)
	for stable := p.HighWatermark; stable < p.ActualHighWatermark; {
		if time.Now().After(deadline) {
			return fmt.Errorf("the transaction that starts at offset %d is still open after %v: wait for it to end, raise --timeout, or find it with pulsectl transaction list and abort it",
				stable, timeout)
		}
		time.Sleep(pollTime)
		now, err := describe()
		if err != nil {
			return err
		}
		if int(p.Number) >= len(now.Partitions) {
			return errors.New("the topic was recreated during the backup")
		}
		current := &now.Partitions[p.Number]
		if current.Err != nil {
			return current.Err
		}
		stable = current.HighWatermark
	}
	p.HighWatermark = p.ActualHighWatermark
	return nil
}
