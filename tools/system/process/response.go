package process

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Response is the result of a command or of an HTTP request.
//
// A pattern for a response has the form "CODE TEXT", such as "200 healthy" or "0|3 ^node 1". Both are
// regular expressions. CODE must match the whole code. TEXT is optional and may match anywhere in the
// output followed by the standard error, where ^ and $ match at every line.
type Response struct {
	Code   int    // the exit code or the HTTP status
	Output string // the standard output or the body
	Stderr string
	Header http.Header
}

func (r Response) String() string { return fmt.Sprintf("%d %s%s", r.Code, r.Output, r.Stderr) }

// Matches reports whether the response matches a pattern.
func (r Response) Matches(pattern string) bool {
	code, text, _ := strings.Cut(pattern, " ")
	return regexp.MustCompile("^(?:"+code+")$").MatchString(strconv.Itoa(r.Code)) &&
		regexp.MustCompile("(?m)"+text).MatchString(r.Output+r.Stderr)
}

// Await repeats a read until its response matches want. Every response before that, successful or
// not, must match one of the patterns in meanwhile. Those must describe the text, because a code
// alone would accept an incomplete or impossible response.
func Await(ctx context.Context, limit time.Duration, read func() (Response, error), want string,
	meanwhile ...string) (last Response, err error) {
	for _, pattern := range meanwhile {
		if _, text, _ := strings.Cut(pattern, " "); regexp.MustCompile(text).MatchString("") ||
			regexp.MustCompile(text).MatchString("?") {
			return last, fmt.Errorf("the pattern %q accepts any text; describe the response that you expect", pattern)
		}
	}
	err = Poll(ctx, limit, func() (err error) {
		if last, err = read(); err != nil || last.Matches(want) {
			return err
		}
		if !slices.ContainsFunc(meanwhile, last.Matches) {
			return fmt.Errorf("unexpected response: %.4000s\nwant %#q, or until then %#q", last, want, meanwhile)
		}
		return Want(false, "the response is still %.4000s\nwant %#q", last, want)
	})
	return last, err
}

// readCommands are the pulsectl commands that change nothing, unless they have one of writeFlags.
// Those on the last lines only show a preview.
var (
	readCommands = regexp.MustCompile(`^(health|events|top|connections|consume|debug|` +
		`\w+ (list|describe|status|lag|offsets|peek|export|damage|check|next|job)|` +
		`cluster (health|nodes|partitions|preferences|voters|can-stop|info)|` +
		`cluster (abandon|replace|drain|decommission|balance|move)|dlq replay|group seek)( |$)|--dry-run`)
	writeFlags = regexp.MustCompile(` --execute|^consume.* (-g|--group)`)
	leadFlags  = regexp.MustCompile(`^(--\S+ \S+ )+`)
)

// CheckRead returns an error unless a pulsectl command or an HTTP request, such as "GET /metrics",
// changes nothing and may therefore be repeated.
func CheckRead(request string) error {
	command := leadFlags.ReplaceAllString(request, "")
	if strings.HasPrefix(request, "GET ") || readCommands.MatchString(command) && !writeFlags.MatchString(command) {
		return nil
	}
	return fmt.Errorf("%.200q is not a read: run it once, and poll for its result", request)
}

// Request sends an HTTP request, such as `POST /api/v1/topics {"name":"t"}`, to a base URL.
func Request(ctx context.Context, base, request string, header http.Header) (Response, error) {
	parts := strings.SplitN(request+" ", " ", 3)
	r, err := http.NewRequestWithContext(ctx, parts[0], base+parts[1], strings.NewReader(strings.TrimSpace(parts[2])))
	if err != nil {
		return Response{}, err
	}
	if header != nil {
		r.Header, r.Host = header.Clone(), header.Get("Host")
	}
	r.Header.Set("Content-Type", "application/json")
	response, err := (&http.Client{Timeout: readyWait}).Do(r)
	if err != nil {
		return Response{}, err
	}
	body, err := io.ReadAll(response.Body)
	return Response{Code: response.StatusCode, Output: string(body), Header: response.Header},
		errors.Join(err, response.Body.Close())
}
