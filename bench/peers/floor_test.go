package main

import (
	"strings"
	"testing"
)

func TestFloorsCompareFiguresOfTheSameRun(t *testing.T) {
	standings := []Standing{
		{Key: "a", Rates: []float64{10, 40, 30}, P50: []float64{1, 2, 9}, P99: []float64{8, 8, 8},
			P999: []float64{9, 11, 12}, Refused: 1234, BySecond: [][]float64{{4, 16}, {40}, nil}},
		{Key: "b", Rates: []float64{5, 10, 60}, P50: []float64{2, 4, 3}, P99: []float64{4, 4, 4}},
		{Key: "c", Failed: "why"},
	}
	judge(standings, []Floor{{"a", "b", rateTimes, 2}, {"a", "b", p50Times, 1},
		{"a", "b", p99Times, 1}, {"b", "a", p50Above, 0.5}, {"a", "a", p999Millis, 10},
		{"a", "c", rateTimes, 1}, {"absent", "b", rateTimes, 1}})
	var page, table strings.Builder
	result := Result{Contests: []Table{{Standings: standings[:1]}, {Standings: standings[1:]}}}
	if err := result.WriteMarkdown(&page); err != nil {
		t.Fatal(err)
	}
	if err := result.WriteTable(&table); err != nil {
		t.Fatal(err)
	}
	wantIn(t, page.String(), "| 40% | 1,234 |")
	wantIn(t, table.String(), "2 x (0.5 to 4), met; 0.5 x (0.5 to 3), met; 2 x (2 to 2), not met",
		"1 ms (-6 to 2), not met; 11 ms (9 to 12), not met")
	if strings.Contains(page.String(), " met") {
		t.Errorf("the published page shows thresholds:\n%s", &page)
	}
	if n := strings.Count(page.String(), "\n|---"); n != 1 {
		t.Errorf("%d tables", n)
	}
}

func TestBothSidesOfEveryFloorTakePart(t *testing.T) {
	for _, c := range contests(settings(t)) {
		keys := make(map[string]bool)
		for _, one := range c.Contestants {
			keys[one.Key] = true
		}
		for _, f := range c.Floors {
			if !keys[f.Ours] || !keys[f.Against] {
				t.Errorf("%s lacks %s or %s", c.Name, f.Ours, f.Against)
			}
		}
	}
}
