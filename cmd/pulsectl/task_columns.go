package main

import (
	"slices"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// withTask appends the name and ID of a message's task to its row, if it has both.
func withTask(row []string, headers []pulsemq.Header) []string {
	if name, id := operate.TaskOf(headers); name != "" && id != "" {
		return append(row, cell([]byte(name)), cell([]byte(id)))
	}
	return row
}

// taskTable prints rows from withTask. The task columns appear only if a row has a task.
func (s *session) taskTable(header []string, rows [][]string) error {
	if slices.ContainsFunc(rows, func(row []string) bool { return len(row) > len(header) }) {
		header = append(header, "TASK", "TASK ID")
		for i := range rows {
			rows[i] = append(rows[i], "-", "-")[:len(header)]
		}
	}
	return s.table(header, rows)
}
