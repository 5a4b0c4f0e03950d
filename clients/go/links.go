package pulsemq

import (
	"sync"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
)

// links gives tasks access to shared connections. A task that finds no connection is notified when
// the connection attempt ends. All tasks waiting for the same broker share one attempt.
type links struct {
	cluster *cluster.Cluster
	role    cluster.Role
	report  func(task, error) // reports the attempt's result; nil on success

	mu      sync.Mutex
	waiting map[uint32][]task
}

func newLinks(c *cluster.Cluster, role cluster.Role, report func(task, error)) *links {
	return &links{cluster: c, role: role, report: report, waiting: map[uint32][]task{}}
}

// get is the connection to a broker, or nil while there is none.
func (l *links) get(node uint32, t task) *conn.Conn {
	link := l.cluster.Link(l.role, node)
	if live := link.Current(); live != nil {
		return live
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting[node] = append(l.waiting[node], t)
	if len(l.waiting[node]) == 1 {
		link.Want(func(err error) {
			l.mu.Lock()
			waiting := l.waiting[node]
			delete(l.waiting, node)
			l.mu.Unlock()
			for _, t := range waiting {
				l.report(t, err)
			}
		})
	}
	return nil
}
