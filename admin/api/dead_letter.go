package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

const (
	replaysRunningMax = 4
	replaysKeptMax    = 100

	// replayStartTime limits the wait for a replay's first round, which a full queue or a rare filter can delay.
	replayStartTime = 3 * time.Second
)

// DeadLetterTopic is a dead-letter topic with the number of messages that were replayed from it.
type DeadLetterTopic struct {
	operate.DeadLetterTopic
	operate.ReplayCount
}

// NewReplay selects the dead-lettered messages to replay.
type NewReplay struct {
	To      string            `json:"to,omitempty" doc:"The destination topic. By default each message returns to its original topic."`
	Filters map[string]string `json:"filters,omitempty" doc:"Replay only matching messages. The keys are message (one message, as PARTITION@OFFSET in the dead-letter topic), topic, partition, offset, group, reason, text, shape, attempts, key, id, state and header.NAME."`
	Rate    int               `json:"rate,omitempty" minimum:"1" doc:"The maximum number of messages per second."`
	Execute bool              `json:"execute,omitempty" doc:"Set to true to make the change. The default is a dry run."`

	AllGroups bool `json:"all_groups,omitempty" doc:"Deliver each message to every queue group. By default, only the queue group in which it failed receives it."`
	Again     bool `json:"again,omitempty" doc:"Also send messages that are already replayed or discarded."`
	Force     bool `json:"force,omitempty" doc:"Skip the checks of full and compacted topics. The replay can then delete unfinished jobs and replace newer values."`
}

// NewDiscard selects the waiting messages to discard.
type NewDiscard struct {
	Filters map[string]string `json:"filters,omitempty" doc:"Discard only matching messages. The keys are those of a replay."`
	Confirmation
}

// Replay is the progress of a replay.
type Replay struct {
	ID          string            `json:"id" doc:"Identifies the replay by its topic, destination and filters."`
	State       string            `json:"state" enum:"running,done,failed"`
	Passed      int64             `json:"passed" doc:"The number of messages scanned so far."`
	DeadLetters int64             `json:"letters" doc:"The total number of messages to scan."`
	Result      *operate.Replayed `json:"result,omitempty"`
	Error       string            `json:"error,omitempty"`
}

// replays tracks running and recently finished replays.
type replays struct {
	mu   sync.Mutex
	list []*replay
}

type replay struct {
	*operate.Replay
	owner  string            // a principal
	result *operate.Replayed // nil while it runs
	err    error
}

func (a *API) deadLetterRoutes() {
	route(a, view, operation("GET /dead-letters", "listDeadLetterTopics",
		"List the dead-letter topics"), listDeadLetterTopics)
	route(a, all, operation("GET /dead-letters/{topic}", "countReasons",
		"Count dead-lettered messages by failure reason"), a.countReasons)
	register(a, all, alsoReturns[Replay](a, operation("POST /dead-letters/{topic}/replay", "replay",
		"Replay dead-lettered messages in the background"), 202, "application/json"), a.replay)
	route(a, all, operation("GET /dead-letters/{topic}/messages", "listDeadLetters",
		"List dead-lettered messages with their states"), a.listDeadLetters)
	route(a, all, operation("POST /dead-letters/{topic}/discard", "discardDeadLetters",
		"Discard dead-lettered messages, so that replays skip them"), a.discardDeadLetters)
	route(a, all, operation("GET /replays/{id}", "getReplay",
		"Get the progress of a replay that you started"), a.getReplay)
	route(a, all, operation("POST /dead-letters/{topic}/purge", "purge",
		"Delete all messages in a dead-letter topic"),
		purge)
}

func listDeadLetterTopics(ctx context.Context, c *caller,
	_ *struct{}) (List[DeadLetterTopic], error) {
	topics, err := operate.DeadLetterTopics(ctx, c.Admin())
	if err != nil {
		return List[DeadLetterTopic]{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, operate.ReplayCountTime)
	defer cancel()
	counts, _ := operate.CountReplayed(ctx, c.Admin(), topics) // the list is useful without them
	var all []DeadLetterTopic
	for i, d := range topics {
		all = append(all, DeadLetterTopic{*d, counts[i]})
	}
	return listOf(all), nil
}

func (a *API) countReasons(ctx context.Context, c *caller, in *struct {
	TopicPath
	By string `query:"by" enum:"text,shape,task" default:"text" doc:"Group errors by their exact text, or by their shape, which ignores addresses, numbers and IDs. With task, they are grouped by shape and by the task header."`
}) (operate.Reasons, error) {
	if err := a.enterReader(ctx, c, &a.reads); err != nil {
		return operate.Reasons{}, err
	}
	defer a.reads.leave(c.principal)
	return operate.CountReasons(ctx, c.Client, in.Topic, in.By)
}

func (a *API) listDeadLetters(ctx context.Context, c *caller, in *struct {
	TopicPath
	Filters []string `query:"filter,explode" doc:"List only messages that match NAME=VALUE, such as state=waiting. The names are those of a replay's filters. Repeat it to combine filters."`
	After   string   `query:"after" doc:"The value of the next field in the previous page. A page can be short or empty, and still have a next one."`
	Limit   int      `query:"limit" default:"50" minimum:"1" maximum:"200"`
}) (list List[operate.ListedLetter], err error) {
	filters, err := parseDeadLetterFilters(in.Filters)
	if err != nil {
		return list, err
	}
	if err := a.enterReader(ctx, c, &a.reads); err != nil {
		return list, err
	}
	defer a.reads.leave(c.principal)
	items, next, err := operate.ListDeadLetters(ctx, c.Client, in.Topic, filters, in.After, in.Limit)
	list = listOf(items)
	list.Next = next
	return list, err
}

func (a *API) discardDeadLetters(ctx context.Context, c *caller, in *struct {
	TopicPath
	Body NewDiscard
}) (Effect, error) {
	filters, err := deadLetterFilters(in.Body.Filters)
	if err != nil {
		return Effect{}, err
	}
	if err := a.enterReader(ctx, c, &a.reads); err != nil {
		return Effect{}, err
	}
	defer a.reads.leave(c.principal)
	r, err := operate.NewReplay(ctx, c.Client, operate.ReplayOptions{Topic: in.Topic, Filters: filters,
		Discard: true, Execute: in.Body.Execute, Timeout: requestTime / 3})
	if err != nil {
		return Effect{}, err
	}
	done, err := r.Run(ctx)
	return Effect{Records: done.Records, Executed: done.Executed}, err
}

func parseDeadLetterFilters(texts []string) (_ []operate.DeadLetterFilter, err error) {
	filters := make([]operate.DeadLetterFilter, len(texts))
	for i, text := range texts {
		name, value, found := strings.Cut(text, "=")
		if !found {
			return nil, operate.Inputf("filter %q: must be NAME=VALUE", text)
		}
		if filters[i], err = operate.NewDeadLetterFilter(name, value); err != nil {
			return nil, operate.Inputf("filter %q: %w", name, err)
		}
	}
	return filters, nil
}

func deadLetterFilters(values map[string]string) (filters []operate.DeadLetterFilter, _ error) {
	for name, value := range values {
		filter, err := operate.NewDeadLetterFilter(name, value)
		if err != nil {
			return nil, operate.Inputf("filter %q: %w", name, err)
		}
		filters = append(filters, filter)
	}
	return filters, nil
}

func purge(ctx context.Context, c *caller, in *struct {
	TopicPath
	Body Confirmation
}) (Effect, error) {
	records, err := operate.Purge(ctx, c.Admin(), in.Topic, in.Body.Execute)
	return Effect{Records: records, Executed: in.Body.Execute}, err
}

func (a *API) replay(ctx context.Context, c *caller, in *struct {
	TopicPath
	Body NewReplay
}) (*response[Replay], error) {
	filters, err := deadLetterFilters(in.Body.Filters)
	if err != nil {
		return nil, err
	}
	o := operate.ReplayOptions{Topic: in.Topic, To: in.Body.To, Filters: filters, Rate: in.Body.Rate,
		Execute: in.Body.Execute, Timeout: requestTime / 3, AllGroups: in.Body.AllGroups, Again: in.Body.Again,
		Force: in.Body.Force}
	// The messages name their destinations, so only the first round shows whether the caller has the permissions.
	first, finish := context.WithCancelCause(ctx)
	defer finish(nil)
	o.Sent = func() { finish(nil) }
	started, err := a.startReplay(ctx, c, o, finish)
	if err != nil || !o.Execute {
		return started, err
	}
	select {
	case <-first.Done():
	case <-time.After(replayStartTime):
	}
	if err := context.Cause(first); errors.Is(err, pulsemq.ErrNotAllowed) {
		return nil, err
	}
	return started, nil
}

// startReplay completes a dry run, or starts a replay in the background, which calls done when it ends.
func (a *API) startReplay(ctx context.Context, c *caller, o operate.ReplayOptions, done func(error)) (*response[Replay], error) {
	if err := a.enterReader(ctx, c, &a.reads); err != nil {
		return nil, err
	}
	defer a.reads.leave(c.principal)
	if o.Execute { // read the start under the lock, when no identical replay is running
		a.replays.mu.Lock()
		defer a.replays.mu.Unlock()
	}
	prepared, err := operate.NewReplay(ctx, c.Client, o)
	if err != nil {
		return nil, err
	}
	r := &replay{Replay: prepared, owner: c.principal}
	if !o.Execute {
		r.result, err = r.Run(ctx)
		return &response[Replay]{http.StatusOK, r.describe()}, err
	}
	administrator := c.administers(ctx)
	claim := a.memory.replays.Claim(c.principal, func() bool { return administrator })
	if !claim.Reserve(replayBytes) {
		return nil, errNoMemory
	}
	if err := cmp.Or(a.ctx.Err(), a.replays.add(r, administrator)); err != nil {
		claim.Release()
		return nil, err
	}
	c.retain()
	a.running.Go(func() {
		defer c.release()
		result, err := r.Run(a.ctx)
		claim.Release()
		a.replays.mu.Lock()
		defer a.replays.mu.Unlock()
		r.result, r.err = result, err
		done(err)
	})
	return &response[Replay]{http.StatusAccepted, r.describe()}, nil
}

// add rejects a replay that is already running, because both would have the same ID.
func (l *replays) add(r *replay, administrator bool) error {
	running, own := 0, 0
	for _, other := range l.list {
		if other.result != nil {
			continue
		}
		if running++; other.Group() == r.Group() {
			return problemf(http.StatusConflict, "the same replay is already running")
		}
		if r.owner != "" && other.owner == r.owner {
			own++
		}
	}
	limit := replaysRunningMax
	if administrator && own == 0 {
		limit += reserveOf(replaysRunningMax)
	}
	if running >= limit || own >= shareOf(replaysRunningMax) {
		return pulsemq.ErrOverloaded.Errorf(
			"%d replays are already running: wait for one to finish", running)
	}
	if len(l.list) >= replaysKeptMax {
		i := slices.IndexFunc(l.list, func(other *replay) bool { return other.result != nil })
		l.list = slices.Delete(l.list, i, i+1)
	}
	l.list = append(l.list, r)
	return nil
}

func (a *API) getReplay(ctx context.Context, c *caller, in *struct {
	ID string `path:"id"`
}) (Replay, error) {
	if err := c.confirm(ctx); err != nil {
		return Replay{}, err
	}
	a.replays.mu.Lock()
	defer a.replays.mu.Unlock()
	for _, r := range slices.Backward(a.replays.list) {
		if r.Group() == in.ID && r.owner == c.principal {
			return r.describe(), nil
		}
	}
	return Replay{}, problemf(http.StatusNotFound,
		"replay not found: if the broker has restarted, repeat the replay request to resume it")
}

func (r *replay) describe() Replay {
	d := Replay{ID: r.Group(), State: "running", Result: r.result, Error: textOf(r.err)}
	switch d.Passed, d.DeadLetters = r.Progress(); {
	case r.err != nil:
		d.State = "failed"
	case r.result != nil:
		d.State = "done"
	}
	return d
}
