//go:build unix

package main

import (
	"os"
	"syscall"
)

// typed reports whether the command was typed interactively. A script run from a terminal also has
// that terminal as standard input, but its commands share its process group, whereas a shell gives
// each typed command its own.
func (s *session) typed() bool {
	return isTerminal(s.in) && syscall.Getpgrp() == os.Getpid()
}
