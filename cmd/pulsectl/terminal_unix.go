//go:build unix

package main

import (
	"os"
	"syscall"
)

// typed says whether a person typed this very command. A script that runs in a terminal has that as
// its standard input, too, but its commands share its process group, whereas a shell gives each
// that is typed a group of its own.
func (s *session) typed() bool {
	return isTerminal(s.in) && syscall.Getpgrp() == os.Getpid()
}
