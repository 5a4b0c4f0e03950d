package consensus

import (
	"fmt"

	"github.com/pulsemq/pulsemq/core"
)

// discardLogger is a raft logger that discards messages, because Status has the useful information.
// A raft panic is a broken invariant and exits the process.
type discardLogger struct{}

func (discardLogger) Debug(...any)            {}
func (discardLogger) Debugf(string, ...any)   {}
func (discardLogger) Info(...any)             {}
func (discardLogger) Infof(string, ...any)    {}
func (discardLogger) Warning(...any)          {}
func (discardLogger) Warningf(string, ...any) {}
func (discardLogger) Error(...any)            {}
func (discardLogger) Errorf(string, ...any)   {}

func (discardLogger) Fatal(v ...any)                 { core.Assert(false, fmt.Sprint(v...)) }
func (discardLogger) Fatalf(format string, v ...any) { core.Assert(false, fmt.Sprintf(format, v...)) }
func (discardLogger) Panic(v ...any)                 { core.Assert(false, fmt.Sprint(v...)) }
func (discardLogger) Panicf(format string, v ...any) { core.Assert(false, fmt.Sprintf(format, v...)) }
