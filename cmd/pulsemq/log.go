package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// newLogger returns a JSON or text logger. Both escape line breaks in attributes, so untrusted text
// may go in attributes but never in the message.
func newLogger(w io.Writer, c *core.Config) *slog.Logger {
	options := &slog.HandlerOptions{Level: c.Log.Level}
	if forPeople(w, c.Log.Format) {
		return slog.New(newTextHandler(w, options))
	}
	return slog.New(slog.NewJSONHandler(core.C1Escaper{Writer: w}, options))
}

// forPeople reports whether the log is written as text.
func forPeople(w io.Writer, format core.LogFormat) bool {
	if format != core.LogAuto {
		return format == core.LogText
	}
	file, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := file.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// textHandler writes the time of day, the level unless it is routine, the message, and the
// attributes as key=value.
type textHandler struct {
	out    *textOutput
	fields slog.Handler // writes attributes into out.line
}

// textOutput is shared by a handler and those made from it.
type textOutput struct {
	mu   sync.Mutex
	w    io.Writer
	line bytes.Buffer
}

func newTextHandler(w io.Writer, options *slog.HandlerOptions) slog.Handler {
	out := &textOutput{w: w}
	return textHandler{out, slog.NewTextHandler(&out.line, &slog.HandlerOptions{
		Level: options.Level,
		ReplaceAttr: func(groups []string, a slog.Attr) slog.Attr {
			if len(groups) == 0 && (a.Key == slog.TimeKey || a.Key == slog.LevelKey ||
				a.Key == slog.MessageKey) {
				return slog.Attr{} // already written before the attributes
			}
			return a
		},
	})}
}

func (h textHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.fields.Enabled(ctx, level)
}

func (h textHandler) Handle(ctx context.Context, r slog.Record) error {
	h.out.mu.Lock()
	defer h.out.mu.Unlock()
	line := &h.out.line
	line.Reset()
	line.WriteString(r.Time.Format(time.TimeOnly))
	if r.Level != slog.LevelInfo {
		fmt.Fprintf(line, " %v:", r.Level)
	}
	fmt.Fprintf(line, " %s ", r.Message)
	if err := h.fields.Handle(ctx, r); err != nil {
		return err
	}
	_, err := h.out.w.Write(line.Bytes())
	return err
}

func (h textHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return textHandler{h.out, h.fields.WithAttrs(attrs)}
}

func (h textHandler) WithGroup(name string) slog.Handler {
	return textHandler{h.out, h.fields.WithGroup(name)}
}
