package api

import (
	"context"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func (a *API) findJobRoutes() {
	route(a, view, operation("GET /groups/{group}/jobs/{topic}/{partition}/{offset}", "findJob",
		"Look up a job's state, attempts and last error"), findJob)
	route(a, view, operation("GET /groups/{group}/jobs/{topic}/id/{id}", "findJobById",
		"Look up a job by its message ID"), findJobByID)
}

func findJob(ctx context.Context, c *caller, in *struct {
	GroupPath
	TopicPath
	Partition uint32 `path:"partition"`
	Offset    int64  `path:"offset" minimum:"0"`
}) (operate.JobStatus, error) {
	return operate.FindJob(ctx, c.Admin(),
		pulsemq.JobQuery{Group: in.Group, Topic: in.Topic, Partition: in.Partition, Offset: in.Offset})
}

func findJobByID(ctx context.Context, c *caller, in *struct {
	GroupPath
	TopicPath
	ID string `path:"id"`
}) (operate.JobStatus, error) {
	return operate.FindJob(ctx, c.Admin(), pulsemq.JobQuery{Group: in.Group, Topic: in.Topic, ID: in.ID})
}
