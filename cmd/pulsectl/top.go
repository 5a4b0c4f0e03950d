package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	tea "charm.land/bubbletea/v2"
	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/admin/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func newTop(s *session) *cobra.Command {
	var every time.Duration
	var count uint
	var subject topSubject
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Show live traffic, alerts, topics, groups, shards and clients",
		Long: `Shows a live view of the cluster.

Keys:
  t, g, c   show topics, groups or clients
  h         show each shard's load and busiest partitions
  j, k      select a row
  Enter     show details (Esc goes back)
  s         change the sort order
  /         filter
  p         pause
  q         quit

With -n, or when not run in a terminal, it prints a snapshot at each refresh. With -o
json, each snapshot is one line.`,
		Example: "  pulsectl top\n  pulsectl top --topic orders\n  pulsectl top -n 1 -o json",
		Args:    noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if every <= 0 {
				return usagef("--every %v: must be greater than 0", every)
			}
			if subject != (topSubject{}) && s.output == outputJSON {
				return usagef("--topic and --group do not support -o json; use pulsectl topic describe or pulsectl group lag")
			}
			ctx := cmd.Context()
			client, err := s.connect(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			m := &topModel{every: every, width: 100, height: 40, subject: subject,
				take: func(of topSubject) topPicture {
					return s.takePicture(ctx, client.Admin(), of)
				}}
			if count > 0 || s.output == outputJSON || !isTerminal(s.out) || !isTerminal(s.in) {
				err = s.printPictures(ctx, m, count)
			} else {
				m.colour = true
				s.outage.mute() // the screen shows which brokers are down
				_, err = tea.NewProgram(m, tea.WithContext(ctx), tea.WithInput(s.in),
					tea.WithOutput(s.out)).Run()
			}
			if ctx.Err() != nil {
				return nil
			}
			return err
		},
	}
	cmd.Flags().DurationVar(&every, "every", 2*time.Second, "refresh interval")
	cmd.Flags().UintVarP(&count, "count", "n", 0, "print this many snapshots, then exit")
	cmd.Flags().StringVar(&subject.topic, "topic", "",
		"show this topic's groups, producers and partitions")
	cmd.Flags().StringVar(&subject.group, "group", "", "show this group's consumers and partitions")
	cmd.MarkFlagsMutuallyExclusive("topic", "group")
	s.completeFlag(cmd, "topic", allTopics)
	return cmd
}

// topPicture is the data for one refresh of top.
type topPicture struct {
	operate.Overview
	pulse   report.History // in and out
	clients report.Connections
	detail  topDetail
	err     error
}

func (s *session) takePicture(ctx context.Context, a *pulsemq.Admin, of topSubject) (p topPicture) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	var errs [3]error
	var asking sync.WaitGroup
	asking.Go(func() { p.Overview, errs[0] = operate.GetOverview(ctx, a) })
	asking.Go(func() {
		p.pulse, errs[1] = operate.GetHistory(ctx, a, 0, report.HistoryQuery{Seconds: 600,
			Series: []string{"pulsemq_messages_produced_total", "pulsemq_messages_consumed_total"}})
	})
	asking.Go(func() { p.detail = takeDetail(ctx, a, of) })
	p.clients, errs[2] = operate.ListConnections(ctx, a,
		report.ConnectionQuery{Limit: report.ConnectionsMax})
	asking.Wait()
	p.err = cmp.Or(errs[:]...)
	return p
}

func (s *session) printPictures(ctx context.Context, m *topModel, count uint) (err error) {
	for n := uint(1); ; n++ {
		switch m.picture = m.take(m.subject); {
		case m.picture.err != nil, m.picture.detail.err != nil:
			return cmp.Or(m.picture.err, m.picture.detail.err)
		case s.output == outputJSON:
			err = printJSON(s, m.picture.Overview)
		default:
			_, err = fmt.Fprintln(s.out, strings.Join(m.lines(), "\n"))
		}
		if err != nil || n == count {
			return err
		}
		select {
		case <-time.After(m.every):
		case <-ctx.Done():
			return nil
		}
	}
}

// topModel handles refreshes and key presses.
type topModel struct {
	take  func(topSubject) topPicture
	every time.Duration

	picture        topPicture
	width, height  int
	colour         bool
	list           string // "t", "g", "h" or "c"; "": topics, groups and shards
	order          int    // index into topOrders
	filter         string
	typing, paused bool

	rows    []topSubject // list rows as last drawn
	cursor  topSubject   // follows its row when the sort order changes
	subject topSubject   // the row whose details are shown
}

func (m *topModel) Init() tea.Cmd {
	of := m.subject
	return func() tea.Msg { return m.take(of) }
}

func (m *topModel) Update(msg tea.Msg) (tea.Model, tea.Cmd) {
	switch msg := msg.(type) {
	case topPicture:
		if m.picture.err = msg.err; msg.err == nil && !m.paused {
			m.picture = msg
		}
		return m, tea.Tick(m.every, func(now time.Time) tea.Msg { return now })
	case time.Time:
		return m, m.Init()
	case topDetail:
		m.picture.detail = msg
	case tea.WindowSizeMsg:
		m.width, m.height = msg.Width, msg.Height
	case tea.KeyPressMsg:
		return m, m.press(msg.String(), msg.Text)
	}
	return m, nil
}

func (m *topModel) press(key, text string) tea.Cmd {
	switch {
	case key == "ctrl+c", key == "q" && !m.typing:
		return tea.Quit
	case key == "esc" && m.subject != topSubject{}:
		m.subject = topSubject{}
	case key == "esc":
		m.typing, m.filter, m.list = false, "", ""
	case m.typing && key == "enter":
		m.typing = false
	case m.typing && key == "backspace":
		_, size := utf8.DecodeLastRuneInString(m.filter)
		m.filter = m.filter[:len(m.filter)-size]
	case m.typing:
		m.filter += text
	case key == "j", key == "down":
		m.moveCursor(1)
	case key == "k", key == "up":
		m.moveCursor(-1)
	case key == "enter" && len(m.rows) > 0:
		m.moveCursor(0)
		of := m.cursor
		m.subject = of
		return func() tea.Msg { return m.take(of).detail }
	case key == "/":
		m.typing, m.subject = true, topSubject{}
	case key == "t", key == "g", key == "h", key == "c":
		m.list, m.subject = key, topSubject{}
	case key == "s":
		m.order = (m.order + 1) % len(topOrders)
	case key == "p":
		m.paused = !m.paused
	}
	return nil
}

func (m *topModel) moveCursor(by int) {
	if len(m.rows) > 0 {
		m.cursor = m.rows[min(max(slices.Index(m.rows, m.cursor)+by, 0), len(m.rows)-1)]
	}
}

func (m *topModel) View() tea.View {
	keys := "t topics  g groups  h shards  c clients  j/k select  Enter details  s sort: " + topOrders[m.order] +
		"  p pause  q quit  / " + m.filter
	if m.subject != (topSubject{}) {
		keys = "Esc back  p pause  q quit"
	}
	switch {
	case m.typing:
		keys = "filter: " + m.filter + "_"
	case m.paused:
		keys = "PAUSED  " + keys
	}
	v := tea.NewView(strings.Join(append(m.lines(), m.paint(faint, keys)), "\n"))
	v.AltScreen = true
	return v
}
