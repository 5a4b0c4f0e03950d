package consensus

import (
	"fmt"

	"github.com/pulsemq/pulsemq/core"
)

// quiet is a raft logger that discards messages, because Status has the useful information. A raft
// panic is a broken invariant and exits the process.
type quiet struct{}

func (quiet) Debug(...any)            {}
func (quiet) Debugf(string, ...any)   {}
func (quiet) Info(...any)             {}
func (quiet) Infof(string, ...any)    {}
func (quiet) Warning(...any)          {}
func (quiet) Warningf(string, ...any) {}
func (quiet) Error(...any)            {}
func (quiet) Errorf(string, ...any)   {}

func (quiet) Fatal(v ...any)                 { core.Assert(false, fmt.Sprint(v...)) }
func (quiet) Fatalf(format string, v ...any) { core.Assert(false, fmt.Sprintf(format, v...)) }
func (quiet) Panic(v ...any)                 { core.Assert(false, fmt.Sprint(v...)) }
func (quiet) Panicf(format string, v ...any) { core.Assert(false, fmt.Sprintf(format, v...)) }
