package fakebroker

import (
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// Fault is a failure to inject into one request. The zero value injects nothing.
type Fault struct {
	Delay      time.Duration // before anything else
	Lag        time.Duration // delay the response, but not later requests
	DropBefore bool          // close the connection without executing the request
	DropAfter  bool          // execute it, then close without responding
	// execute it, send this many bytes of the response, then close; 0 disables this
	CutResponse int
	Silent      bool         // execute it, but never respond
	Reject      *proto.Error // return this error without executing it
	Disown      *proto.Error // execute it, but return this error
	CorruptCRC  bool         // FETCH and DELIVER: flip a bit in the records

	Respond proto.Message // execute it, but return this response
}

// SetFault installs f to choose the fault for each request except HELLO, on every node. f is called
// concurrently. A nil f disables faults.
func (c *Cluster) SetFault(f func(request proto.Message) Fault) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fault = f
}

// SetMechanisms sets the authentication mechanisms that HELLO lists. The broker checks no credentials, so a fault must answer AUTH.
func (c *Cluster) SetMechanisms(mechanisms ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mechanisms = mechanisms
}

func (c *Cluster) faultFor(request proto.Message) Fault {
	c.mu.Lock()
	f := c.fault
	c.mu.Unlock()
	if f == nil {
		return Fault{}
	}
	return f(request)
}
