package api

import (
	"context"
	"time"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// RemoteWait says whether to wait for an operation on the bucket.
type RemoteWait struct {
	Wait bool `json:"wait,omitempty" doc:"Wait up to 30 seconds for the operation to finish. It continues in the background if done is false. Waiting for a flush needs the operate permission on the cluster."`
}

// ResumeConfirmation says whether to resume a cluster.
type ResumeConfirmation struct {
	Confirmation
	Force bool `json:"force,omitempty" doc:"Resume even if the dry run has needs_force."`
}

// RemoteVerified is the state of a verification.
type RemoteVerified struct {
	operate.RemoteProgress
	Status operate.RemoteStatus `json:"status" doc:"The topic's status. Once done is true, it includes all missing objects."`
}

func (a *API) remoteRoutes() {
	route(a, view, operation("GET /remote", "getRemote", "Describe tiered storage"), getRemote)
	route(a, all, operation("POST /remote/flush", "flushRemote",
		"Upload restore points of all tiered topics now"), flushRemote)
	route(a, all, operation("POST /remote/resume", "resumeRemote",
		"Resume a fenced cluster's uploads"), resumeRemote)
	route(a, view, operation("GET /topics/{topic}/remote", "getTopicRemote",
		"Describe a topic's tiered storage"), getTopicRemote)
	route(a, all, operation("POST /topics/{topic}/remote/flush", "flushTopicRemote",
		"Upload a topic's restore points now"), flushTopicRemote)
	route(a, all, operation("POST /topics/{topic}/remote/verify", "verifyTopicRemote",
		"Check that a topic's objects are in the bucket"), verifyTopicRemote)
	route(a, all, operation("POST /topics/{topic}/remote/resume", "resumeTopicRemote",
		"Resume the uploads of a topic's fenced partitions"), resumeTopicRemote)
}

func getRemote(ctx context.Context, c *caller, _ *struct{}) (operate.RemoteStatus, error) {
	return operate.GetRemoteStatus(ctx, c.Admin(), "")
}

func getTopicRemote(ctx context.Context, c *caller, in *TopicPath) (operate.RemoteStatus, error) {
	return operate.GetRemoteStatus(ctx, c.Admin(), in.Topic)
}

func flushRemote(ctx context.Context, c *caller, in *struct{ Body RemoteWait }) (operate.RemoteProgress, error) {
	return in.Body.run(ctx, c, (&operate.RemoteFlush{Wait: in.Body.Wait}).Step)
}

func flushTopicRemote(ctx context.Context, c *caller, in *struct {
	TopicPath
	Body RemoteWait
}) (operate.RemoteProgress, error) {
	return in.Body.run(ctx, c, (&operate.RemoteFlush{Topic: in.Topic, Wait: in.Body.Wait}).Step)
}

func verifyTopicRemote(ctx context.Context, c *caller, in *struct {
	TopicPath
	Body RemoteWait
}) (RemoteVerified, error) {
	verification := operate.RemoteVerification{Topic: in.Topic}
	progress, err := in.Body.run(ctx, c, verification.Step)
	if err != nil {
		return RemoteVerified{}, err
	}
	status, err := verification.Status(ctx, c.Admin())
	return RemoteVerified{progress, status}, err
}

func resumeRemote(ctx context.Context, c *caller, in *struct{ Body ResumeConfirmation }) (operate.RemoteResume, error) {
	return operate.ResumeRemote(ctx, c.Admin(), "", in.Body.Execute, in.Body.Force)
}

func resumeTopicRemote(ctx context.Context, c *caller, in *struct {
	TopicPath
	Body Confirmation
}) (operate.RemoteResume, error) {
	return operate.ResumeRemote(ctx, c.Admin(), in.Topic, in.Body.Execute, false)
}

// remoteWaitMax leaves time for the response within requestTime.
const remoteWaitMax = 30 * time.Second

// run starts an operation, and waits for it if the caller asked to.
func (w RemoteWait) run(ctx context.Context, c *caller,
	step func(context.Context, *pulsemq.Admin) (operate.RemoteProgress, error)) (operate.RemoteProgress, error) {
	for deadline := time.Now().Add(remoteWaitMax); ; {
		progress, err := step(ctx, c.Admin())
		if err != nil || progress.Done || !w.Wait || time.Now().After(deadline) {
			return progress, err
		}
		if !core.Sleep(ctx, operate.RemotePoll) {
			return progress, context.Cause(ctx)
		}
	}
}
