package admin

import (
	"encoding/json"
	"errors"
	"net/http"
	"sync/atomic"
)

// Progress is how far the start has come, and then how the broker stands.
type Progress struct {
	Ready bool `json:"ready"`
	// for people: "starting", "journal", "metadata", "partitions", "listening", "ready", "stopping"
	Stage           string `json:"stage"`
	PartitionsDone  int    `json:"partitions_done"`
	PartitionsTotal int    `json:"partitions_total"`
	// Reason says why a cluster node is not ready.
	Reason string `json:"reason,omitempty"`
}

// Health answers whether the broker lives and whether it serves.
//
// The two differ at the start: a broker that recovers a large data folder lives,
// and killing it would only begin the recovery anew.
type Health struct {
	// Cluster is nil on a standalone broker. It must be set before the admin port opens.
	Cluster ClusterProbes

	progress atomic.Pointer[Progress]
	checks   []func() error
	// partitions counts those there are once the broker serves; nil before.
	partitions atomic.Pointer[func() int]
	stale      atomic.Pointer[func() string]
	stopping   atomic.Bool
}

// NewHealth returns a Health that is not ready. Checks say why the process should
// be restarted, nil while it should not.
func NewHealth(checks ...func() error) *Health {
	h := &Health{checks: checks}
	h.SetProgress(Progress{Stage: "starting"})
	return h
}

// SetProgress may be called from any goroutine. Ready is final: what a thread tells
// of its start may come after the broker has told that it serves.
func (h *Health) SetProgress(p Progress) {
	for {
		last := h.progress.Load()
		if last != nil && last.Ready && !p.Ready || h.progress.CompareAndSwap(last, &p) {
			return
		}
	}
}

// Serve ends the start. partitions says how many there are; it is called from any goroutine.
func (h *Health) Serve(partitions func() int) {
	h.partitions.Store(&partitions)
	h.SetProgress(Progress{Ready: true, Stage: "ready"})
}

// WatchCluster makes /readyz fail while stale returns a reason why the node is out of touch with its
// cluster. It does not affect liveness, because a restart would not help.
func (h *Health) WatchCluster(stale func() string) { h.stale.Store(&stale) }

// Stop says that the end has begun: who looks for a broker that serves finds another one
// before this one refuses.
func (h *Health) Stop() { h.stopping.Store(true) }

// Progress is the newest.
func (h *Health) Progress() Progress {
	p := *h.progress.Load()
	if count := h.partitions.Load(); p.Ready && count != nil {
		p.PartitionsTotal = (*count)()
		p.PartitionsDone = p.PartitionsTotal
	}
	if h.stopping.Load() {
		p.Ready, p.Stage = false, "stopping"
	}
	return p
}

func (h *Health) serveAlive(w http.ResponseWriter, _ *http.Request) {
	var problems []error
	for _, check := range h.checks {
		if err := check(); err != nil {
			problems = append(problems, err)
		}
	}
	if err := errors.Join(problems...); err != nil {
		writeJSON(w, http.StatusServiceUnavailable,
			map[string]any{"alive": false, "reason": err.Error()})
		return
	}
	writeJSON(w, http.StatusOK, map[string]any{"alive": true})
}

func (h *Health) serveReady(w http.ResponseWriter, _ *http.Request) {
	p := h.Progress()
	if stale := h.stale.Load(); p.Ready && stale != nil {
		if p.Reason = (*stale)(); p.Reason != "" {
			p.Ready, p.Stage = false, "out-of-touch"
		}
	}
	if h.Cluster != nil && p.Reason == "" && !h.stopping.Load() {
		if p.Reason = h.Cluster.Waiting(); p.Reason != "" {
			p.Ready, p.Stage = false, "waiting-for-peers"
		}
	}
	status := http.StatusOK
	if !p.Ready {
		status = http.StatusServiceUnavailable
	}
	writeJSON(w, status, p)
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // a client that is gone needs no answer
}
