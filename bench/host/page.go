package host

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// pageTimeout and pageBytesMax limit a scrape. With many partitions, the metrics take megabytes.
const (
	pageTimeout  = 10 * time.Second
	pageBytesMax = 256 << 20
)

// Page holds a broker's metrics by name. Series with labels are summed.
type Page map[string]float64

// ErrUnauthorized means that a page needs credentials.
var ErrUnauthorized = errors.New("401 Unauthorized")

// Get returns the response body for a path on an admin address.
func Get(ctx context.Context, admin, path string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+admin+path, nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusUnauthorized {
		return nil, fmt.Errorf("read %s from the broker at %s: %w", path, admin, ErrUnauthorized)
	}
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("read %s from the broker at %s: %s", path, admin, response.Status)
	}
	return io.ReadAll(io.LimitReader(response.Body, pageBytesMax))
}

// ReadPage scrapes the metrics from an admin address.
func ReadPage(ctx context.Context, admin string) (Page, error) {
	text, err := Get(ctx, admin, "/metrics")
	if err != nil {
		return nil, err
	}
	return ParsePage(bytes.NewReader(text))
}

// ReadSettings returns a broker's effective settings by key.
func ReadSettings(ctx context.Context, admin string) (settings map[string]string, err error) {
	text, err := Get(ctx, admin, "/config")
	if err == nil {
		err = json.Unmarshal(text, &settings)
	}
	return settings, err
}

// ParsePage reads metrics in the Prometheus text format.
func ParsePage(r io.Reader) (Page, error) {
	page := make(Page)
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		line := lines.Text()
		at := strings.LastIndexByte(line, ' ')
		if at < 0 || line[0] == '#' {
			continue
		}
		value, err := strconv.ParseFloat(line[at+1:], 64)
		if err != nil {
			return nil, fmt.Errorf("cannot parse the metrics line %q", line)
		}
		name, _, _ := strings.Cut(line[:at], "{")
		page[name] += value
	}
	return page, lines.Err()
}

// Usage returns the resource use that the broker reports.
func (p Page) Usage() Usage {
	return Usage{
		CPU:      time.Duration(p["process_cpu_seconds_total"] * float64(time.Second)),
		Resident: int64(p["process_resident_memory_bytes"]),
	}
}
