package main

// typed says whether a person may have typed this command. Windows has no process groups that
// would tell a script apart: those give --execute.
func (s *session) typed() bool { return isTerminal(s.in) }
