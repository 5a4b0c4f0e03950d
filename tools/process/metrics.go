package process

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
)

// Metric returns the sum of a metric's series. If labels are given, such as operation="get", it adds
// only the series that have all of them. It fails if there is no such series, which also happens
// briefly after startup.
func (p *Process) Metric(name string, labels ...string) (sum float64, err error) {
	client := http.Client{Timeout: readyWait}
	response, err := client.Get("http://" + p.Admin + "/metrics")
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err
	}
	err = fmt.Errorf("the metrics page has no %s with the labels %q", name, labels)
	for line := range strings.Lines(string(page)) {
		matches := strings.HasPrefix(line, name+" ") || strings.HasPrefix(line, name+"{")
		for _, label := range labels {
			matches = matches && strings.Contains(line, label)
		}
		if !matches {
			continue
		}
		var value float64
		if value, err = strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64); err != nil {
			return 0, err
		}
		sum += value
	}
	return sum, err
}
