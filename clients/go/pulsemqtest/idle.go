package pulsemqtest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

type groupState struct {
	Lag        int64
	Members    []struct{}
	Partitions json.RawMessage
	Missing    string
	Queue      *struct {
		Ready, Leased, Delayed, Dying int64
		Unfinished                    *int64
	}
}

// waitUntilIdle waits for two equal idle readings. Partitions are read one at a time, so a single
// reading can miss a job that another job has just sent.
func (a adminAPI) waitUntilIdle(group string, timeout time.Duration) error {
	err := poll(timeout, func() error {
		first, err := a.idlePositions(group)
		if err != nil {
			return err
		}
		time.Sleep(pollInterval)
		second, err := a.idlePositions(group)
		if err == nil && !bytes.Equal(first, second) {
			return notYet{errors.New("jobs keep arriving")}
		}
		return err
	})
	if errors.As(err, &notYet{}) {
		return fmt.Errorf("group %q is not idle after %v: %w", group, timeout, err)
	}
	return err
}

// idlePositions returns an idle group's positions, or the reason that it is busy.
func (a adminAPI) idlePositions(group string) (json.RawMessage, error) {
	var g groupState
	if err := a.call(groupPath(group), nil, &g); err != nil {
		return nil, err
	}
	switch q := g.Queue; {
	case g.Missing != "" || q != nil && q.Unfinished == nil:
		return nil, notYet{errors.New("some partitions are unavailable")}
	case q != nil && *q.Unfinished != q.Delayed:
		return nil, notYet{fmt.Errorf("%d ready, %d running, %d being dead-lettered, %d workers",
			q.Ready, q.Leased, q.Dying, len(g.Members))}
	case q == nil && g.Lag > 0:
		return nil, notYet{fmt.Errorf("lag %d, %d consumers", g.Lag, len(g.Members))}
	}
	return g.Partitions, a.checkStarted(g.Partitions)
}

// checkStarted looks for partitions that a new group has not reached yet, because its counts omit them.
func (a adminAPI) checkStarted(positions json.RawMessage) error {
	type position struct {
		Topic     string
		Partition int
	}
	var list []position
	if err := json.Unmarshal(positions, &list); err != nil {
		return err
	}
	if len(list) == 0 {
		return notYet{errors.New("it has not started on any topic")}
	}
	topics, started := map[string]bool{}, map[position]bool{}
	for _, p := range list {
		topics[p.Topic], started[p] = true, true
	}
	for name := range topics {
		var topic struct {
			Partitions []struct {
				Partition int
				End       int64
				Error     string
			}
		}
		if err := a.call(topicPath(name), nil, &topic); err != nil {
			return err
		}
		for _, p := range topic.Partitions {
			if (p.End > 0 || p.Error != "") && !started[position{name, p.Partition}] {
				return notYet{fmt.Errorf("it has not started on every partition of %q", name)}
			}
		}
	}
	return nil
}
