package api

import (
	"context"
	"time"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// jobSearchTime limits each of the four steps of a search.
const jobSearchTime = time.Second

func (a *API) findJobRoutes() {
	route(a, view, operation("GET /groups/{group}/jobs/{topic}/{partition}/{offset}", "findJob",
		"Look up a job's state, attempts and last error"), a.findJob)
	route(a, view, operation("GET /groups/{group}/jobs/{topic}/id/{id}", "findJobById",
		"Look up a job by its message ID"), a.findJobByID)
	route(a, all, operation("GET /groups/{group}/jobs/{topic}/search/{id}", "searchJob",
		"Search the messages for a job with a task ID or an old message ID"), a.searchJob)
}

func (a *API) findJob(ctx context.Context, c *caller, in *struct {
	GroupPath
	TopicPath
	Partition uint32 `path:"partition"`
	Offset    int64  `path:"offset" minimum:"0"`
}) (operate.JobStatus, error) {
	return a.lookUp(ctx, c,
		pulsemq.JobQuery{Group: in.Group, Topic: in.Topic, Partition: in.Partition, Offset: in.Offset})
}

func (a *API) findJobByID(ctx context.Context, c *caller, in *struct {
	GroupPath
	TopicPath
	ID string `path:"id"`
}) (operate.JobStatus, error) {
	return a.lookUp(ctx, c, pulsemq.JobQuery{Group: in.Group, Topic: in.Topic, ID: in.ID})
}

// lookUp finds a job, and adds its message unless the port hides messages from the caller.
func (a *API) lookUp(ctx context.Context, c *caller, q pulsemq.JobQuery) (operate.JobStatus, error) {
	job, err := operate.FindJob(ctx, c.Admin(), q)
	if err != nil || !job.Failed() || c.principal == "" && a.options.Anonymous < all {
		return job, err
	}
	if err := a.enterReader(ctx, c, &a.reads); err != nil {
		job.MessageError = textOf(err)
		return job, nil
	}
	defer a.reads.leave(c.principal)
	job.AddMessage(ctx, c.Client)
	return job, nil
}

func (a *API) searchJob(ctx context.Context, c *caller, in *struct {
	GroupPath
	TopicPath
	ID string `path:"id"`
}) (operate.JobStatus, error) {
	if err := a.enterReader(ctx, c, &a.reads); err != nil {
		return operate.JobStatus{}, err
	}
	defer a.reads.leave(c.principal)
	job, err := operate.SearchJob(ctx, c.Client, pulsemq.JobQuery{Group: in.Group, Topic: in.Topic, ID: in.ID}, jobSearchTime)
	if err == nil {
		job.AddMessage(ctx, c.Client)
	}
	return job, err
}
