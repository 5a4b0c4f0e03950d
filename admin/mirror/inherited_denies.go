package mirror

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/admin/spec"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
)

// A dead-letter topic inherits the denies of the topics and groups that use it, so their dead.letter.topic settings
// (routes) are part of the permissions. The mirror therefore copies the routes before it writes a dead letter. With
// Options.Users, it also knows the denies, and writes nothing to a topic whose deny the destination can't inherit.

// routesCopy is the progress of the routes. Its mutex is held during an attempt, so fetchers share one.
type routesCopy struct {
	sync.Mutex
	began time.Time // when the last attempt began
	err   error     // why it failed

	version sourceVersion // routes belongs to this
	routes  deniedRoutes

	compared time.Time         // when the destination was last compared with routes
	covered  map[*topic]bool   // the mirrors at that time
	exposed  map[string]string // the result of findExposures
}

// deniedRoutes is the routes that carry a deny at the source. If the denies are unknown, it has the routes of all
// selected topics and groups, and no readers.
type deniedRoutes struct {
	access.DeadLetterTopics
	readers []spec.DeniedReader
}

// protect returns an error if fetched messages must not be written yet, because a denied user could read them.
// A source that is itself a mirror doesn't mark its dead letters, so it also checks all known dead-letter topics.
func (m *Mirror) protect(ctx context.Context, p *partition, deadLetters bool) error {
	m.mu.Lock()
	t, broker := p.topic, p.leader.broker
	needed := deadLetters || m.standby.deadLetterTopics[t.name] || t.exposed != nil
	m.mu.Unlock()
	if !needed || !m.source.isPulseMQ.Load() {
		return nil
	}
	exposed, err := m.updateRoutes(ctx, broker, t)
	if reader := exposed[t.name]; reader != "" {
		return exposureError(t.name, reader)
	} else if err != nil { // it is not wrapped, because no cause must stop the partition permanently
		return errors.New("waiting to copy the denies that this dead-letter topic may inherit: " + errorText(err))
	}
	return nil
}

func exposureError(topic, reader string) error {
	return fmt.Errorf("not copying topic %s, because %s can read it here, but inherits a deny at the source; add a deny for that topic at the source, or also mirror the topics and groups whose %s it is",
		core.Quote(topic), reader, keyDeadLetter)
}

// followRoutes protects the dead letters that were copied before a deny or a route was added. It has its own
// goroutine, so that it can't delay a revocation.
func (m *Mirror) followRoutes(ctx context.Context) {
	for ctx.Err() == nil {
		_, _ = m.updateRoutes(ctx, -1, nil) // it reports its own failure
		core.Sleep(ctx, m.options.Interval)
	}
}

// updateRoutes copies the routes that the source had at the time of the call, and returns the topics that remain
// exposed. It prefers a broker unless that is -1, and makes sure that the result covers t unless that is nil. It returns
// an error only if the source may have a deny.
func (m *Mirror) updateRoutes(ctx context.Context, broker int32, t *topic) (map[string]string, error) {
	r, called := &m.routes, time.Now()
	r.Lock()
	defer r.Unlock()
	if !r.began.After(called) {
		before := r.exposed
		r.began = time.Now()
		if r.err = m.copyRoutes(ctx, broker, t); ctx.Err() == nil && m.options.Users {
			m.noteExposures(r.exposed, before, r.err)
		}
	}
	if !m.options.Users || r.version != (sourceVersion{}) && len(r.routes.readers) == 0 {
		return nil, nil
	}
	return r.exposed, r.err
}

// copyRoutes reads the routes if the source has changed. It compares them with the destination if that may have
// another result than the last time. The caller holds m.routes.
func (m *Mirror) copyRoutes(ctx context.Context, broker int32, t *topic) error {
	r, mirrors := &m.routes, m.mirroringTopics()
	if len(mirrors) == 0 {
		r.exposed = nil
		return nil
	}
	if broker < 0 {
		broker = r.version.broker
	}
	version, err := m.readVersion(ctx, sourceVersion{broker: broker})
	if err != nil {
		return err
	}
	if version.clusterID != r.version.clusterID || version.epoch != r.version.epoch {
		routes, err := m.readNeededRoutes(ctx, version.broker)
		if len(routes.readers) > 0 && err != nil { // there is a deny to protect now
			r.routes.readers = routes.readers
		}
		if err != nil {
			return err
		}
		r.version, r.routes, r.compared = version, routes, time.Time{}
	}
	if len(r.exposed) == 0 && (t == nil || r.covered[t]) && time.Since(r.compared) < checkRounds*m.options.Interval {
		return nil
	}
	r.compared, r.covered = time.Time{}, map[*topic]bool{}
	if r.exposed, err = m.findExposures(ctx, r.routes, true); err != nil {
		return err
	}
	r.compared = time.Now()
	for _, t := range mirrors {
		r.covered[t] = true
	}
	return nil
}

// readNeededRoutes returns the routes that must be copied before dead letters.
func (m *Mirror) readNeededRoutes(ctx context.Context, broker int32) (deniedRoutes, error) {
	if m.options.Users {
		if policy, err := m.readUsers(ctx, broker, false); err == nil {
			return m.readDeniedRoutes(ctx, broker, policy)
		} else if !lasting(err) { // otherwise users aren't copied either, and followUsers reports why
			return deniedRoutes{}, err
		}
	}
	selected, err := m.describeRoutes(ctx, &m.options)
	return deniedRoutes{DeadLetterTopics: selected}, err
}

func (m *Mirror) readDeniedRoutes(ctx context.Context, broker int32, policy *access.Policy) (deniedRoutes, error) {
	readers := spec.DeniedReaders(policy)
	if len(readers) == 0 {
		return deniedRoutes{}, nil
	}
	all, err := m.readRoutes(ctx, broker)
	return deniedRoutes{spec.DeniedRoutes(readers, all), readers}, err
}

// noteExposures reports the result of copyRoutes. It leaves out an exposure that the attempt before it didn't have,
// because the rounds may still be creating the topics.
func (m *Mirror) noteExposures(exposed, before map[string]string, failure error) {
	if failure != nil {
		m.warn("cannot copy the denies that dead-letter topics inherit; retrying", failure)
		failure = fmt.Errorf("dead-letter topics may lack the denies that they inherit at the source: %w", failure)
	}
	for _, t := range m.sortedTopics() {
		var problem error
		if reader := exposed[t.name]; reader != "" && (before[t.name] != "" || m.mode == modePromote) && m.isMirroring(t) {
			problem = exposureError(t.name, reader)
			m.warn("a dead-letter topic lacks a deny that it inherits at the source", problem, "topic", t.name)
		}
		m.mu.Lock()
		t.exposed = problem
		m.mu.Unlock()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.routesErr = failure
}
