package main

// typed reports whether the command may have been typed interactively. Windows has no process
// groups that would identify a script, so scripts must pass --execute.
func (s *session) typed() bool { return isTerminal(s.in) }
