package main

import (
	"io"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/admin"
)

// metricsPage is the admin port's metrics page. It is nearly empty until startup completes.
type metricsPage struct{ newest atomic.Pointer[admin.Metrics] }

func newMetricsPage() *metricsPage {
	p := &metricsPage{}
	p.show(admin.NewMetrics(admin.MetricsOptions{}))
	return p
}

func (p *metricsPage) show(m *admin.Metrics) { p.newest.Store(m) }

// Write writes the page.
func (p *metricsPage) Write(w io.Writer) error { return p.newest.Load().Write(w) }
