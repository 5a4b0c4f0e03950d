package main

import "github.com/pulsemq/pulsemq/admin/operate"

const filterHelp = `--filter NAME=VALUE keeps only the letters that have it, exactly; repeated, all must hold.
NAME is topic, partition, group, reason or attempts of the provenance (reason is the word
before the colon, such as rejected, and text what follows it), key, or header.NAME for a header
of the record.`

func parseFilters(texts []string) ([]operate.LetterFilter, error) {
	var filters []operate.LetterFilter
	for _, text := range texts {
		name, value, err := splitPair("--filter", text)
		if err != nil {
			return nil, err
		}
		filter, err := operate.NewLetterFilter(name, value)
		if err != nil {
			return nil, usagef("--filter %s: %w", text, err)
		}
		filters = append(filters, filter)
	}
	return filters, nil
}
