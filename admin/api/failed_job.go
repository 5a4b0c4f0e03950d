package api

import (
	"context"

	"github.com/pulsemq/pulsemq/admin/operate"
)

// FailedSelection selects the failed jobs to retry or discard.
type FailedSelection struct {
	Job     *operate.JobRef   `json:"job,omitempty" doc:"Select the job at this position."`
	ID      string            `json:"id,omitempty" doc:"Select the jobs with this message ID or task ID."`
	Filters map[string]string `json:"filters,omitempty" doc:"Select matching jobs. The keys are those of a replay, except state."`
	All     bool              `json:"all,omitempty" doc:"Select all of the group's failed jobs."`
	Confirmation
}

type failedJobsChange struct {
	GroupPath
	Body FailedSelection
}

func (a *API) failedJobRoutes() {
	route(a, all, operation("GET /groups/{group}/failed", "listFailedJobs",
		"List a queue group's failed jobs in its queue, archive and dead-letter topics"), a.listFailedJobs)
	route(a, all, operation("POST /groups/{group}/failed/retry", "retryFailedJobs",
		"Run failed jobs again, wherever they are stored"), a.changeFailedJobs(operate.FailedJobs.Retry))
	route(a, all, operation("POST /groups/{group}/failed/discard", "discardFailedJobs",
		"Discard failed jobs, wherever they are stored"), a.changeFailedJobs(operate.FailedJobs.Discard))
}

func (a *API) listFailedJobs(ctx context.Context, c *caller, in *struct {
	GroupPath
	Job     string   `query:"job" doc:"List only the job at TOPIC/PARTITION@OFFSET."`
	ID      string   `query:"id" doc:"List only the jobs with this message ID or task ID."`
	Filters []string `query:"filter,explode" doc:"List only jobs that match NAME=VALUE, such as reason=rejected. The names are those of a replay's filters, except state. Repeat it to combine filters."`
	After   string   `query:"after" doc:"The value of the next field in the previous page."`
	Limit   int      `query:"limit" default:"50" minimum:"1" maximum:"200"`
}) (page operate.FailedPage, err error) {
	jobs := operate.FailedJobs{Client: c.Client, Group: in.Group, ID: in.ID, Timeout: requestTime / 3}
	if jobs.Filters, err = parseDeadLetterFilters(in.Filters); err != nil {
		return page, err
	}
	if in.Job != "" {
		if jobs.Job, err = operate.ParseJob(in.Job); err != nil {
			return page, operate.Inputf("job %w", err)
		}
	}
	if err := a.enterReader(ctx, c, &a.reads); err != nil {
		return page, err
	}
	defer a.reads.leave(c.principal)
	return jobs.List(ctx, in.After, in.Limit)
}

func (a *API) changeFailedJobs(change func(operate.FailedJobs, context.Context, bool) (operate.FailedChange, error),
) func(context.Context, *caller, *failedJobsChange) (operate.FailedChange, error) {
	return func(ctx context.Context, c *caller, in *failedJobsChange) (done operate.FailedChange, err error) {
		b := &in.Body
		if b.All == (b.Job != nil || b.ID != "" || len(b.Filters) > 0) {
			return done, operate.Inputf("either set all, or select jobs with job, id or filters")
		}
		jobs := operate.FailedJobs{Client: c.Client, Group: in.Group, Job: b.Job, ID: b.ID, Timeout: requestTime / 3}
		if jobs.Filters, err = deadLetterFilters(b.Filters); err != nil {
			return done, err
		}
		if err := a.enterReader(ctx, c, &a.reads); err != nil {
			return done, err
		}
		defer a.reads.leave(c.principal)
		administrator := c.administers(ctx)
		claim := a.memory.replays.Claim(c.principal, func() bool { return administrator })
		if b.Execute && !claim.Reserve(replayBytes) {
			return done, errNoMemory
		}
		defer claim.Release()
		return change(jobs, ctx, b.Execute)
	}
}
