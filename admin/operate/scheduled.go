package operate

import (
	"context"
	"math"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// EachScheduled calls each for a topic's scheduled messages, earliest first, until it returns false.
func EachScheduled(ctx context.Context, a *pulsemq.Admin, topic string, each func(*pulsemq.Message) bool) error {
	for cursor := []byte(nil); ; {
		page, err := a.DescribeScheduled(ctx, topic, math.MaxInt32, cursor)
		for i := range page.Messages {
			if !each(&page.Messages[i]) {
				return nil
			}
		}
		if cursor = page.Cursor; len(cursor) == 0 {
			return err
		}
	}
}
