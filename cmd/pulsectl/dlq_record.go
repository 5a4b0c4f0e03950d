package main

import "github.com/pulsemq/pulsemq/admin/operate"

const filterHelp = `--filter NAME=VALUE selects the messages that match exactly. If you repeat it, all filters
must match. NAME is one of:
  message                   one message, as dlq peek shows it: 0@17
  topic, partition, group   where the message failed
  offset                    its offset in that partition
  attempts                  the number of delivery attempts
  reason                    the kind of failure, such as rejected
  text                      the error text that follows the reason
  key                       the message key
  id                        the message ID
  task                      the name of a Celery task
  state                     waiting, replayed or discarded
  header.NAME               a message header`

func parseFilters(texts []string) ([]operate.DeadLetterFilter, error) {
	var filters []operate.DeadLetterFilter
	for _, text := range texts {
		name, value, err := splitPair("--filter", text)
		if err != nil {
			return nil, err
		}
		filter, err := operate.NewDeadLetterFilter(name, value)
		if err != nil {
			return nil, usagef("--filter %s: %w", text, err)
		}
		filters = append(filters, filter)
	}
	return filters, nil
}
