package api

import (
	"slices"
	"strings"
)

// List is the response of routes that return a list.
type List[T any] struct {
	Items []T    `json:"items"`
	Next  string `json:"next,omitempty" doc:"Pass this as the after parameter to get the next page. Absent on the last page."`
}

func listOf[T any](items []T) List[T] { return List[T]{Items: append([]T{}, items...)} }

// Paging chooses a page of a list that is sorted by name.
type Paging struct {
	Match string `query:"match" doc:"List only items whose name contains this text."`
	After string `query:"after" doc:"The value of the next field in the previous page."`
	Limit int    `query:"limit" default:"100" minimum:"1" maximum:"1000"`
}

func pageOf[T any](p *Paging, items []T, name func(T) string) List[T] {
	items = slices.DeleteFunc(items, func(item T) bool {
		return name(item) <= p.After || !strings.Contains(name(item), p.Match)
	})
	slices.SortFunc(items, func(a, b T) int { return strings.Compare(name(a), name(b)) })
	if len(items) > p.Limit {
		return List[T]{items[:p.Limit], name(items[p.Limit-1])}
	}
	return listOf(items)
}
