//go:build !linux || poll_opt

package wake

import (
	"time"

	"github.com/panjf2000/gnet/v2"
)

// poll leaves the waiting to gnet.
func (w *Wake) poll(gnet.EventLoop, time.Duration) bool { return true }

// Sleep leaves the waiting to gnet.
func (w *Wake) Sleep(gnet.EventLoop) {}
