package admin

import (
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/core"
)

// lossesFile is in the data directory. It exists only while an alert is unacknowledged.
const lossesFile = "alerts.json"

// saveRetry is the time after which a failed save is repeated.
const saveRetry = 5 * time.Second

// Losses keeps the alerts about lost data firing until they are acknowledged. See alert.Loss.
type Losses struct {
	path            string
	log             *slog.Logger
	changed         chan struct{} // has an element if the file may be out of date
	closing, closed chan struct{}

	mu     sync.Mutex
	counts map[string]map[string]float64 // by alert, then by group or ""

	saving sync.Mutex // separate, so that a slow disk delays no metrics
	failed bool       // the last save
}

// OpenLosses loads the unacknowledged alerts of a data directory, and stores each new one immediately
// until Close is called.
func OpenLosses(dataDir string, log *slog.Logger) *Losses {
	l := &Losses{path: filepath.Join(dataDir, lossesFile), log: log, changed: make(chan struct{}, 1),
		closing: make(chan struct{}), closed: make(chan struct{})}
	stored, err := os.ReadFile(l.path)
	if err == nil {
		err = json.Unmarshal(stored, &l.counts)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Error("cannot read the unacknowledged alerts; search the log for earlier data loss", "file", l.path,
			"error", err)
	}
	if l.counts == nil {
		l.counts = map[string]map[string]float64{}
	}
	go l.saveChanges()
	return l
}

func (l *Losses) saveChanges() {
	defer close(l.closed)
	var retry <-chan time.Time
	for {
		select {
		case <-l.closing:
			if len(l.changed) > 0 || retry != nil {
				_ = l.save() // it logs its errors
			}
			return
		case <-l.changed:
		case <-retry:
		}
		if retry = nil; l.save() != nil {
			retry = time.After(saveRetry)
		}
	}
}

// Close stores the last changes.
func (l *Losses) Close() {
	close(l.closing)
	<-l.closed
}

// Add raises an alert. The group is "" for an alert about the node. Shards call it, so it does no I/O.
func (l *Losses) Add(name, group string, count uint64) {
	if count == 0 || strings.HasPrefix(group, alert.ReplayGroupPrefix) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.add(name, group, float64(count))
}

func (l *Losses) add(name, subject string, count float64) {
	if l.counts[name] == nil {
		l.counts[name] = map[string]float64{}
	}
	if l.counts[name][subject] == 0 && len(l.counts[name]) >= groupSeriesMax {
		subject = groupOthers
	}
	l.counts[name][subject] += count
	select {
	case l.changed <- struct{}{}:
	default:
	}
}

// write adds the gauges to a page.
func (l *Losses) write(p *page) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, a := range alert.Table {
		switch counts := l.counts[a.Name]; {
		case a.Loss == nil:
		case a.Scope == alert.Group:
			for _, group := range slices.Sorted(maps.Keys(counts)) {
				p.gauge(a.Loss.Gauge, a.Loss.Help, counts[group], label{"group", group})
			}
		default:
			p.gauge(a.Loss.Gauge, a.Loss.Help, counts[""])
		}
	}
}

// acknowledge clears an alert durably, and reports whether it was firing.
func (l *Losses) acknowledge(name, subject string) (bool, error) {
	l.mu.Lock()
	count := l.counts[name][subject]
	if delete(l.counts[name], subject); len(l.counts[name]) == 0 {
		delete(l.counts, name)
	}
	l.mu.Unlock()
	if count == 0 {
		return false, nil
	}
	err := l.save()
	if err != nil {
		l.mu.Lock()
		l.add(name, subject, count)
		l.mu.Unlock()
	}
	return err == nil, err
}

// save updates the file. It logs the first error of a series.
func (l *Losses) save() error {
	l.saving.Lock()
	defer l.saving.Unlock()
	l.mu.Lock()
	encoded, err := json.Marshal(l.counts)
	empty := len(l.counts) == 0
	l.mu.Unlock()
	if empty {
		if err = os.Remove(l.path); errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
	} else if err == nil {
		err = replaceFile(l.path, encoded)
	}
	if err == nil {
		err = core.SyncPath(filepath.Dir(l.path))
	}
	if err != nil && !l.failed {
		l.log.Error("cannot store the unacknowledged alerts; retrying", "error", err)
	}
	l.failed = err != nil
	return err
}

func replaceFile(path string, content []byte) error {
	temporary := path + ".new"
	if err := os.WriteFile(temporary, content, 0o600); err != nil {
		return err
	}
	if err := core.SyncPath(temporary); err != nil {
		return err
	}
	return os.Rename(temporary, path)
}
