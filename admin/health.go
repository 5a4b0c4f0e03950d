package admin

import (
	"encoding/json"
	"errors"
	"net/http"
	"sync/atomic"
)

// Progress describes the progress of startup, and afterward the broker's state.
type Progress struct {
	Ready bool `json:"ready"`
	// Stage is human-readable: "starting", "journal", "metadata", "partitions", "listening",
	// "ready" or "stopping".
	Stage           string `json:"stage"`
	PartitionsDone  int    `json:"partitions_done"`
	PartitionsTotal int    `json:"partitions_total"`
	// Reason says why a cluster node, or a broker with an unreadable drive, is not ready.
	Reason string `json:"reason,omitempty"`
}

// Health reports the broker's liveness and readiness.
//
// The two differ during startup. A broker that is recovering a large data directory is live but not
// ready, and killing it would only restart the recovery.
type Health struct {
	// Cluster is nil on a standalone broker. It must be set before the admin port opens.
	Cluster ClusterProbes
	// CertificateExpired must also be set before the port opens. It may be nil.
	CertificateExpired func() bool

	progress atomic.Pointer[Progress]
	checks   []func() error
	// partitions returns the partition count. It is nil until the broker is ready.
	partitions atomic.Pointer[func() int]
	stale      atomic.Pointer[func() string]
	drives     atomic.Pointer[func() string]
	stopping   atomic.Bool
}

// NewHealth returns a Health that is not ready. Each check returns an error if the process should
// be restarted.
func NewHealth(checks ...func() error) *Health {
	h := &Health{checks: checks}
	h.SetProgress(Progress{Stage: "starting"})
	return h
}

// SetProgress records startup progress and may be called from any goroutine. The ready state is
// final, because a thread's progress update can arrive after the broker has become ready.
func (h *Health) SetProgress(p Progress) {
	for {
		last := h.progress.Load()
		if last != nil && last.Ready && !p.Ready || h.progress.CompareAndSwap(last, &p) {
			return
		}
	}
}

// Serve marks startup as complete. partitions returns the partition count and may be called from
// any goroutine.
func (h *Health) Serve(partitions func() int) {
	h.partitions.Store(&partitions)
	h.SetProgress(Progress{Ready: true, Stage: "ready"})
}

// WatchCluster makes /readyz fail while stale returns a reason why the node is out of touch with
// its cluster. It does not affect liveness, because a restart would not help.
func (h *Health) WatchCluster(stale func() string) { h.stale.Store(&stale) }

// WatchDrives makes /readyz fail while problem says that a drive cannot be read. It does not affect liveness either.
func (h *Health) WatchDrives(problem func() string) { h.drives.Store(&problem) }

// Stop marks the start of shutdown, so that clients are routed to another broker before this one
// rejects them.
func (h *Health) Stop() { h.stopping.Store(true) }

// Progress returns the latest progress.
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
		problems = append(problems, check())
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
	if problem := h.drives.Load(); p.Ready && problem != nil {
		if p.Reason = (*problem)(); p.Reason != "" {
			p.Ready, p.Stage = false, "disk-unreadable"
		}
	}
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
	_ = json.NewEncoder(w).Encode(v) // fails only if the client has disconnected
}
