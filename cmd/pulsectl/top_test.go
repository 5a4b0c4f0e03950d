package main

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	tea "charm.land/bubbletea/v2"

	"github.com/pulsemq/pulsemq/admin/report"
)

func TestTopFollowsKeysAndFitsItsTerminal(t *testing.T) {
	p := topPicture{pulse: report.History{Series: []report.Series{
		{StepSeconds: 2, Values: []float32{0, 9}}, {}}}}
	p.Brokers = []report.Broker{{Node: 1}}
	p.Groups = []report.GroupActivity{{Name: "billing\x1b[2J"}}
	for i := range 50 {
		p.Topics = append(p.Topics, report.TopicActivity{Name: fmt.Sprintf("topic-%02d", i),
			SizeBytes: int64(i), Traffic: report.Traffic{MessagesIn: float64(50 - i)}})
	}
	m := &topModel{take: func(of topSubject) topPicture {
		table := topTable{header: []string{"DETAIL"}}
		table.add("about " + of.topic + of.group)
		return topPicture{detail: topDetail{of: of, tables: []topTable{table}}}
	}}
	m.Update(tea.WindowSizeMsg{Width: 80, Height: 24})
	m.Update(p)
	for _, step := range []struct{ keys, shows, hides string }{
		{"", "▁█ last 4 s", "\x1b"},
		{"t", "topic-00", "billing"},
		{"j j j k enter", "about topic-01", "topic-00"},
		{"esc", "topic-00", "about"},
		{"s", "topic-49", "topic-00"},
		{"/ c - 0 q backspace 7 enter", "topic-07", "topic-49"},
		{"esc g", "billing", "topic-"},
		{"enter", "about billing", "\x1b"},
	} {
		for key := range strings.FieldsSeq(step.keys) {
			if cmd := m.press(key, key); cmd != nil {
				m.Update(cmd().(topDetail)) // none quits
			}
		}
		screen := strings.Join(m.lines(), "\n")
		if !strings.Contains(screen, step.shows) || strings.Contains(screen, step.hides) ||
			len(m.lines()) >= 24 {
			t.Errorf("after %q:\n%s", step.keys, screen)
		}
	}
	m.Update(topPicture{err: errors.New("gone")})
	if screen := strings.Join(m.lines(), "\n"); strings.Contains(screen, "All is well") ||
		!strings.Contains(screen, "not updating: gone") {
		t.Errorf("without a broker:\n%s", screen)
	}
}

func TestTopSuggestsHowManyConsumersAreNeeded(t *testing.T) {
	for growth, want := range map[float64]string{
		750: "needs about 8 consumers to keep up", 1000: "not catching up", 0: "not catching up",
		-100: "will catch up in 60 s",
	} {
		m := &topModel{height: 24, subject: topSubject{group: "billing"}}
		m.picture.Groups = []report.GroupActivity{{Name: "billing", Members: 2, Backlog: 6000,
			LagSeconds: 90, Arrivals: 1000, Growth: growth}}
		if screen := strings.Join(m.lines(), "\n"); !strings.Contains(screen, want) {
			t.Errorf("growth %v: no %q in\n%s", growth, want, screen)
		}
	}
}

func TestTopShowsDownNodesAndTheLowestFreeSpace(t *testing.T) {
	m := &topModel{}
	m.picture.pulse.Series = make([]report.Series, 2)
	m.picture.Brokers = []report.Broker{{Node: 1, DiskFreeBytes: 90 << 30},
		{Node: 2, DiskFreeBytes: 2 << 30}, {Node: 3, Error: "connection refused"}}
	want := "2 of 3 nodes up, 0 connections, 2 GiB free (lowest, node 2)"
	if got := m.vitalSigns()[0]; !strings.Contains(got, want) {
		t.Errorf("got %q, want it to contain %q", got, want)
	}
}

func TestTopSaysThatLagLeavesOutADownNode(t *testing.T) {
	m := &topModel{width: 120, height: 40}
	m.picture.pulse.Series = make([]report.Series, 2)
	m.picture.Groups = []report.GroupActivity{{Name: "billing", Lag: 5}}
	const want = "Lag and other totals leave out any partitions led by node 3."
	for _, problem := range []string{"", "connection refused"} {
		m.picture.Brokers = []report.Broker{{Node: 1}, {Node: 3, Error: problem}}
		for _, m.list = range []string{"", "g"} {
			if got := strings.Join(m.lines(), "\n"); strings.Contains(got, want) != (problem != "") {
				t.Errorf("with the error %q, top shows:\n%s", problem, got)
			}
		}
	}
}
