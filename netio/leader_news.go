package netio

import "time"

// Clients wait for new leaders, so a change is announced to the sessions with an extra Tick. Every client then
// refreshes its topics. Many changes can follow each other, as in a rolling restart, so a reactor pauses after an
// announcement, for a time that grows with its connections.
const (
	announcePauseMin           = int64(10 * time.Millisecond)
	announcePausePerConnection = int64(50 * time.Microsecond)
)

// leaderNews is a reactor's state of announcing new leaders.
type leaderNews struct {
	wanted     bool   // a session has asked for them
	epoch      uint64 // the View's LeadersEpoch at the last announcement
	pauseUntil int64
}

// AnnouncedLeaders returns the epoch of the last leader change that clients may be woken for. After the first
// call, the sessions get a Tick whenever the result changes.
func (r *Reactor) AnnouncedLeaders() uint64 {
	if !r.news.wanted {
		r.views.Subscribe(r.index, r.links[0].Reactor)
		r.Refresh() // a View that was published just now has woken nobody
		r.news = leaderNews{wanted: true, epoch: r.view.LeadersEpoch()}
	}
	return r.news.epoch
}

// hasLeaderNews reports whether a leader change is waiting to be announced.
func (r *Reactor) hasLeaderNews() bool { return r.news.wanted && r.view.LeadersEpoch() != r.news.epoch }

// announceLeaders schedules a Tick for every session, if leaders have changed and the pause is over.
func (r *Reactor) announceLeaders() {
	if r.hasLeaderNews() && r.now >= r.news.pauseUntil {
		r.news.epoch = r.view.LeadersEpoch()
		r.news.pauseUntil = r.now + max(announcePauseMin, r.Stats.Connections*announcePausePerConnection)
		r.unticked = len(r.slots)
	}
}
