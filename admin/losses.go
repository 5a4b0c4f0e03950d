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

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/history"
)

// lossesFile is in the data directory. It exists only while an alert is unacknowledged.
const lossesFile = "alerts.json"

// Losses keeps the alerts about lost data firing until they are acknowledged. See alert.Loss.
type Losses struct {
	path    string
	log     *slog.Logger
	changed chan struct{} // has an element if the file may be out of date

	mu       sync.Mutex
	counts   map[string]map[string]float64 // by alert, then by group or ""
	counters map[history.Key]float64       // in the last sample

	saving sync.Mutex // separate, so that a slow disk delays no metrics
	failed bool       // the last save
}

// OpenLosses loads the unacknowledged alerts of a data directory.
func OpenLosses(dataDir string, log *slog.Logger) *Losses {
	l := &Losses{path: filepath.Join(dataDir, lossesFile), log: log, changed: make(chan struct{}, 1)}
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
	return l
}

// observe adds the increases of the counters in a sample. A counter that has fallen has lost a
// partition to another node.
func (l *Losses) observe(sample map[history.Key]float64) {
	alerts := map[string]string{} // by counter
	for _, a := range alert.Table {
		if a.Loss != nil {
			alerts[a.Loss.Counter] = a.Name
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	counters := map[history.Key]float64{}
	for key, value := range sample {
		if value == 0 || alerts[key.Metric] == "" || strings.HasPrefix(key.Subject, alert.ReplayGroupPrefix) {
			continue
		}
		if counters[key] = value; value > l.counters[key] {
			l.add(alerts[key.Metric], key.Subject, value-l.counters[key])
		}
	}
	l.counters = counters
}

func (l *Losses) add(name, subject string, count float64) {
	if l.counts[name] == nil {
		l.counts[name] = map[string]float64{}
	}
	if l.counts[name][subject] == 0 && len(l.counts[name]) >= groupSeriesMax {
		subject = groupOthers
	}
	l.counts[name][subject] += count
	l.scheduleSave()
}

func (l *Losses) scheduleSave() {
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

// retrySave schedules another save if the last one has failed.
func (l *Losses) retrySave() {
	l.saving.Lock()
	defer l.saving.Unlock()
	if l.failed {
		l.scheduleSave()
	}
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
		err = syncPath(filepath.Dir(l.path))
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
	if err := syncPath(temporary); err != nil {
		return err
	}
	return os.Rename(temporary, path)
}

func syncPath(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
