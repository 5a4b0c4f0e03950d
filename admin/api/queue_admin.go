package api

import (
	"context"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// NewQueue describes a work queue to create.
type NewQueue struct {
	NewTopic
	Group  string `json:"group,omitempty" doc:"The name of the queue group. The default is the topic's name."`
	Update bool   `json:"update,omitempty" doc:"Apply the settings even if the topic already exists. Without it, a topic with other settings gets status 409."`
}

// CreatedQueue describes a queue that was created, or that already existed.
type CreatedQueue struct {
	Topic           string `json:"topic"`
	Partitions      int    `json:"partitions"`
	Group           string `json:"group"`
	DeadLetterTopic string `json:"dead_letter_topic"`
	Attempts        string `json:"attempts"`
	Backoff         string `json:"backoff"`
	TopicExisted    bool   `json:"topic_existed" doc:"If true, the topic's settings were left as they were, unless updated is true."`
	Updated         bool   `json:"updated,omitempty" doc:"True if update has changed the topic's settings."`
}

// RetrySelection selects retrying jobs by exactly one of job and all.
type RetrySelection struct {
	Job *operate.JobRef `json:"job,omitempty"`
	All bool            `json:"all,omitempty"`
	Confirmation
}

// EndedRetries counts the jobs whose wait was ended, or would be.
type EndedRetries struct {
	Jobs     int64 `json:"jobs"`
	Executed bool  `json:"executed"`
}

type retryRequest struct {
	GroupPath
	Body RetrySelection
}

func (a *API) queueRoutes() {
	route(a, view, operation("GET /queues", "listQueues", "List the queue groups and their depth"),
		listQueues)
	route(a, all, creation("POST /queues", "createQueue",
		"Create a queue: a topic with retries enabled, a dead-letter topic and a queue group"), createQueue)
	route(a, view, operation("GET /groups/{group}/retries", "listRetries",
		"List the jobs that are waiting for a retry, with their last errors"), listRetries)
	route(a, all, operation("POST /groups/{group}/retry", "retryNow", "Retry waiting jobs now"),
		endRetries(false))
	route(a, all, operation("POST /groups/{group}/cancel", "cancelRetries",
		"Dead-letter jobs that are waiting for a retry"), endRetries(true))
}

func listQueues(ctx context.Context, c *caller, in *Paging) (List[operate.QueueSummary], error) {
	a := c.Admin().Partial()
	groups, err := operate.QueueGroups(ctx, a)
	if err != nil {
		return List[operate.QueueSummary]{}, err
	}
	page := pageOf(in, groups, func(g pulsemq.GroupListing) string { return g.Group })
	queues, err := operate.SummarizeQueues(ctx, a, page.Items)
	if missing := textOf(a.Missing()); missing != "" {
		for i := range queues {
			queues[i].Incomplete = missing
		}
	}
	list := listOf(queues)
	list.Next = page.Next
	return list, err
}

func createQueue(ctx context.Context, c *caller, in *struct{ Body NewQueue }) (CreatedQueue, error) {
	b := &in.Body
	q, err := c.Admin().CreateQueue(ctx, pulsemq.QueueSpec{Name: b.Name, Group: b.Group,
		Partitions: b.Partitions, Replicas: b.Replicas, Config: b.Settings, Update: b.Update})
	return CreatedQueue{Topic: q.Topic, Partitions: q.Partitions, Group: q.Group, DeadLetterTopic: q.DeadLetterTopic,
		Attempts: q.Attempts, Backoff: q.Backoff, TopicExisted: q.TopicExisted, Updated: q.Updated}, err
}

func listRetries(ctx context.Context, c *caller, in *struct {
	GroupPath
	Limit int `query:"limit" default:"100" minimum:"1" maximum:"1000"`
}) (operate.Retries, error) {
	if err := checkQueue(ctx, c, in.Group); err != nil {
		return operate.Retries{}, err
	}
	return operate.ListRetries(ctx, c.Admin().Partial(), in.Group, in.Limit)
}

func endRetries(cancel bool) func(context.Context, *caller, *retryRequest) (EndedRetries, error) {
	return func(ctx context.Context, c *caller, in *retryRequest) (EndedRetries, error) {
		b := &in.Body
		if b.All == (b.Job != nil) {
			return EndedRetries{}, operate.Inputf("set exactly one of job and all")
		}
		if err := checkQueue(ctx, c, in.Group); err != nil {
			return EndedRetries{}, err
		}
		end := operate.EndRetries{Group: in.Group, Job: b.Job, Cancel: cancel, Execute: b.Execute}
		jobs, err := end.Run(ctx, c.Admin())
		return EndedRetries{jobs, b.Execute}, err
	}
}
