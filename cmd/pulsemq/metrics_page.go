package main

import (
	"io"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/admin"
)

// metricsPage is the admin port's metrics page. It is nearly empty until startup completes.
type metricsPage struct{ atomic.Pointer[admin.Metrics] }

// Write writes the page.
func (p *metricsPage) Write(w io.Writer) error { return p.Load().Write(w) }
