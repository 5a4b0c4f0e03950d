package operate

import (
	"fmt"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// TaskOf returns a job's headers task and task_id, which the Celery transport sets. Unlike a message ID, a
// task ID is not deduplicated, so a task's retries can share it.
func TaskOf(headers []pulsemq.Header) (name, id string) {
	return headerText(headers, "task"), headerText(headers, "task_id")
}

// hasID reports whether a job has a message ID or a task ID.
func hasID(r *pulsemq.Record, id string) bool {
	return r.ID() == id || headerText(r.Headers, "task_id") == id
}

// headerText returns the start of a header's value, or "" if there is no such header.
func headerText(headers []pulsemq.Header, key string) string {
	for _, h := range headers {
		if h.Key == key {
			return fmt.Sprintf("%.1024s", h.Value)
		}
	}
	return ""
}
