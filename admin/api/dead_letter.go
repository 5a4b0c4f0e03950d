package api

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

const (
	replaysRunningMax = 4
	replaysKeptMax    = 100
)

// DeadLetterTopic is a topic that others name as theirs, and how much of it was replayed.
type DeadLetterTopic struct {
	operate.DeadLetterTopic
	operate.ReplayCount
}

// NewReplay says which dead letters to send again.
type NewReplay struct {
	To      string            `json:"to,omitempty" doc:"A topic in place of the one that each died in."`
	Filters map[string]string `json:"filters,omitempty" doc:"By topic, partition, group, reason, text, attempts, key or header.NAME."`
	Rate    int               `json:"rate,omitempty" minimum:"1" doc:"Records a second at most."`
	Execute bool              `json:"execute,omitempty"`
}

// Replay is how far a replay has come.
type Replay struct {
	ID      string            `json:"id" doc:"The group that keeps its place: the same request goes on from there."`
	State   string            `json:"state" enum:"running,done,failed"`
	Passed  int64             `json:"passed"`
	Letters int64             `json:"letters"`
	Result  *operate.Replayed `json:"result,omitempty"`
	Error   string            `json:"error,omitempty"`
}

// replays are those that run and the last that have ended.
type replays struct {
	mu   sync.Mutex
	list []*replay
}

type replay struct {
	*operate.Replay
	owner  digest
	result *operate.Replayed // nil while it runs
	err    error
}

func (a *API) deadLetterRoutes() {
	route(a, view, operation("GET /dead-letters", "listDeadLetterTopics",
		"List the dead-letter topics"), listDeadLetterTopics)
	route(a, all, operation("GET /dead-letters/{topic}", "countReasons",
		"Dead letters by why they died"), a.countReasons)
	register(a, all, alsoAnswers[Replay](a, operation("POST /dead-letters/{topic}/replay", "replay",
		"Send dead letters again, in the background"), 202, "application/json"), a.replay)
	route(a, all, operation("GET /replays/{id}", "getReplay",
		"How far a replay of this caller has come"), a.getReplay)
	route(a, all, operation("POST /dead-letters/{topic}/purge", "purge", "Delete dead letters"),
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
	counts, _ := operate.CountReplayed(ctx, c.Admin(), topics) // the list is good without them
	var all []DeadLetterTopic
	for i, d := range topics {
		all = append(all, DeadLetterTopic{*d, counts[i]})
	}
	return listOf(all), nil
}

func (a *API) countReasons(ctx context.Context, c *caller, in *TopicPath) (operate.Reasons, error) {
	if err := a.reads.enter(); err != nil {
		return operate.Reasons{}, err
	}
	defer a.reads.leave()
	return operate.CountReasons(ctx, c.Client, in.Topic)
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
	o := operate.ReplayOptions{Topic: in.Topic, To: in.Body.To, Rate: in.Body.Rate,
		Execute: in.Body.Execute, Timeout: requestTime / 3}
	for name, value := range in.Body.Filters {
		filter, err := operate.NewLetterFilter(name, value)
		if err != nil {
			return nil, operate.Inputf("filter %q: %w", name, err)
		}
		o.Filters = append(o.Filters, filter)
	}
	if err := a.reads.enter(); err != nil {
		return nil, err
	}
	defer a.reads.leave()
	if o.Execute { // where it begins is read with the lock held, when no namesake runs
		a.replays.mu.Lock()
		defer a.replays.mu.Unlock()
	}
	prepared, err := operate.NewReplay(ctx, c.Client, o)
	if err != nil {
		return nil, err
	}
	r := &replay{Replay: prepared, owner: c.login}
	if !o.Execute {
		defer r.Close()
		r.result, err = r.Run(ctx)
		return &response[Replay]{http.StatusOK, r.describe()}, err
	}
	if err := cmp.Or(a.ctx.Err(), a.replays.add(r)); err != nil {
		r.Close()
		return nil, err
	}
	c.retain()
	a.running.Go(func() {
		defer c.release()
		defer r.Close()
		result, err := r.Run(a.ctx)
		a.replays.mu.Lock()
		defer a.replays.mu.Unlock()
		r.result, r.err = result, err
	})
	return &response[Replay]{http.StatusAccepted, r.describe()}, nil
}

// add refuses a replay that runs already: both would send every letter.
func (l *replays) add(r *replay) error {
	running := 0
	for _, other := range l.list {
		if other.result != nil {
			continue
		}
		if running++; other.Group() == r.Group() {
			return problemf(http.StatusConflict, "the same replay runs already")
		}
	}
	if running >= replaysRunningMax {
		return pulsemq.ErrOverloaded.Errorf("%d replays run; wait for one", running)
	}
	if len(l.list) >= replaysKeptMax {
		i := slices.IndexFunc(l.list, func(other *replay) bool { return other.result != nil })
		l.list = slices.Delete(l.list, i, i+1)
	}
	l.list = append(l.list, r)
	return nil
}

func (a *API) getReplay(_ context.Context, c *caller, in *struct {
	ID string `path:"id"`
}) (Replay, error) {
	a.replays.mu.Lock()
	defer a.replays.mu.Unlock()
	for _, r := range slices.Backward(a.replays.list) {
		if r.Group() == in.ID && r.owner == c.login {
			return r.describe(), nil
		}
	}
	return Replay{}, problemf(http.StatusNotFound,
		"no such replay is known; after a restart, ask for it again and it goes on where it was")
}

func (r *replay) describe() Replay {
	d := Replay{ID: r.Group(), State: "running", Result: r.result, Error: textOf(r.err)}
	switch d.Passed, d.Letters = r.Progress(); {
	case r.err != nil:
		d.State = "failed"
	case r.result != nil:
		d.State = "done"
	}
	return d
}
