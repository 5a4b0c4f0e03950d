package admin

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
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
	files           core.FS
	log             *slog.Logger
	changed         chan struct{} // has an element if the file may be out of date
	closing, closed chan struct{}

	mu     sync.Mutex
	counts map[string]map[string]float64 // by alert, then by group or ""

	saving sync.Mutex // separate, so that a slow disk delays no metrics
	failed bool       // the last save
	loaded bool       // counts includes the file's alerts, so the file may be replaced
}

// OpenLosses loads the unacknowledged alerts of a data directory, and stores each new one immediately
// until Close is called. If the file can't be read, its alerts appear once a retry succeeds.
func OpenLosses(dataDir core.FS, log *slog.Logger) *Losses {
	l := &Losses{files: dataDir, log: log, changed: make(chan struct{}, 1), closing: make(chan struct{}),
		closed: make(chan struct{}), counts: map[string]map[string]float64{}}
	if l.load() != nil {
		l.changed <- struct{}{} // save loads the file first
	}
	go l.saveChanges()
	return l
}

// load adds the file's alerts to those that have been raised since startup, unless it has done so before.
func (l *Losses) load() error {
	if l.loaded {
		return nil
	}
	content, err := readFile(l.files, lossesFile)
	if l.loaded = err == nil || errors.Is(err, fs.ErrNotExist); !l.loaded {
		return fmt.Errorf("%s cannot be read; if that lasts, remove it and search the log for earlier data loss: %w",
			lossesFile, err)
	} else if err != nil {
		return nil
	}
	var stored map[string]map[string]float64
	if err := json.Unmarshal(content, &stored); err != nil {
		l.log.Error("cannot read the unacknowledged alerts; search the log for earlier data loss", "file", lossesFile,
			"error", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, counts := range stored {
		if l.counts[name] == nil {
			l.counts[name] = map[string]float64{}
		}
		for subject, count := range counts {
			l.counts[name][subject] += count
		}
	}
	return nil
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
	err := l.load()
	if err == nil {
		err = l.store()
	}
	if err != nil && !l.failed {
		l.log.Error("cannot store the unacknowledged alerts; retrying", "error", err)
	}
	l.failed = err != nil
	return err
}

func (l *Losses) store() error {
	l.mu.Lock()
	encoded, err := json.Marshal(l.counts)
	empty := len(l.counts) == 0
	l.mu.Unlock()
	if empty {
		err = l.files.RemoveAll(lossesFile)
	} else if err == nil {
		err = replaceFile(l.files, lossesFile, encoded)
	}
	if err != nil {
		return err
	}
	return l.files.SyncDir(".")
}

func readFile(files core.FS, name string) ([]byte, error) {
	f, err := files.OpenRead(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.NewSectionReader(f, 0, size))
}

func replaceFile(files core.FS, name string, content []byte) error {
	temporary := name + ".new"
	if err := files.RemoveAll(temporary); err != nil {
		return err
	}
	f, err := files.Create(temporary)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(content, 0)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return files.Rename(temporary, name)
}
