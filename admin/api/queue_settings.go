package api

import (
	"context"
	"errors"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// QueueSetting is a setting of a queue group.
type QueueSetting struct {
	Key   string `json:"key"`
	Value string `json:"value"`
	Own   bool   `json:"own" doc:"True if the value differs from the default."`
	Doc   string `json:"doc"`
}

// QueueChange is a set of changes to a queue group's settings. They are applied atomically.
type QueueChange struct {
	Set   map[string]string `json:"set,omitempty"`
	Unset []string          `json:"unset,omitempty" doc:"Settings to reset to their defaults."`
}

func (a *API) queueSettingRoutes() {
	route(a, view, operation("GET /groups/{group}/settings", "listQueueSettings",
		"List a queue group's settings"), listQueueSettings)
	register(a, all, operation("PATCH /groups/{group}/settings", "alterQueue",
		"Change a queue group's settings, even before a worker has joined"), alterQueue)
	register(a, all, operation("POST /groups/{group}/pause", "pauseQueue",
		"Pause a queue group"), pauseQueue)
	register(a, all, operation("POST /groups/{group}/resume", "resumeQueue",
		"Resume a paused queue group"),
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
	LossConfirmation
	Body QueueChange
}) (*struct{}, error) {
	if err := checkQueue(ctx, c, in.Group); err != nil && !errors.Is(err, pulsemq.ErrUnknownGroup) {
		return nil, err
	}
	return nil, operate.AlterQueue(ctx, c.Admin(), in.Group,
		pulsemq.QueueChange{Set: in.Body.Set, Unset: in.Body.Unset, AllowDataLoss: in.AllowDataLoss})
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

// checkQueue fails for a misspelled name or a consumer group. The broker accepts settings for any
// name, so the caller would otherwise believe that the group was paused.
func checkQueue(ctx context.Context, c *caller, group string) error {
	d, err := c.Admin().DescribeGroup(ctx, group)
	if err == nil && d.Kind != pulsemq.GroupQueue {
		return pulsemq.ErrGroupKindMismatch.Errorf("group %q is not a queue group", group)
	}
	return err
}
