package api

import (
	"context"
	"errors"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// QueueSetting is a setting of a queue group.
type QueueSetting struct {
	Key   string `json:"key"`
	Value string `json:"value"`
	Own   bool   `json:"own" doc:"It differs from the default."`
	Doc   string `json:"doc"`
}

// QueueChange is what to change of a queue group: all of it, or nothing.
type QueueChange struct {
	Set   map[string]string `json:"set,omitempty"`
	Unset []string          `json:"unset,omitempty"`
}

func (a *API) queueSettingRoutes() {
	route(a, view, operation("GET /groups/{group}/settings", "listQueueSettings",
		"Order, limits, pause and circuit breaker of a queue group"), listQueueSettings)
	register(a, all, operation("PATCH /groups/{group}/settings", "alterQueue",
		"Change them, also before the group's first member"), alterQueue)
	register(a, all, operation("POST /groups/{group}/pause", "pauseQueue",
		"Stop the deliveries to a queue group"), pauseQueue)
	register(a, all, operation("POST /groups/{group}/resume", "resumeQueue", "Undo pause"),
		resumeQueue)
}

func listQueueSettings(ctx context.Context, c *caller, in *GroupPath) (List[QueueSetting], error) {
	var items []QueueSetting
	entries, err := c.Admin().QueueConfig(ctx, in.Group)
	for _, e := range entries {
		items = append(items, QueueSetting{e.Key, e.Value, e.Changed, e.Doc})
	}
	return listOf(items), err
}

func alterQueue(ctx context.Context, c *caller, in *struct {
	GroupPath
	Body QueueChange
}) (*struct{}, error) {
	if err := checkQueue(ctx, c, in.Group); err != nil && !errors.Is(err, pulsemq.ErrUnknownGroup) {
		return nil, err
	}
	return nil, c.Admin().AlterQueue(ctx, in.Group,
		pulsemq.QueueChange{Set: in.Body.Set, Unset: in.Body.Unset})
}

func pauseQueue(ctx context.Context, c *caller, in *GroupPath) (*struct{}, error) {
	if err := checkQueue(ctx, c, in.Group); err != nil {
		return nil, err
	}
	return nil, c.Admin().PauseQueue(ctx, in.Group)
}

func resumeQueue(ctx context.Context, c *caller, in *GroupPath) (*struct{}, error) {
	if err := checkQueue(ctx, c, in.Group); err != nil {
		return nil, err
	}
	return nil, c.Admin().ResumeQueue(ctx, in.Group)
}

// checkQueue fails for a misspelt name or a stream group: the broker takes settings for any name,
// and the caller would believe that something has stopped.
func checkQueue(ctx context.Context, c *caller, group string) error {
	d, err := c.Admin().DescribeGroup(ctx, group)
	if err == nil && d.Kind != pulsemq.GroupQueue {
		return pulsemq.ErrGroupKindMismatch.Errorf("group %q is no queue group", group)
	}
	return err
}
