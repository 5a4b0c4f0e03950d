// Languages compares each SDK's public API with a Kafka client in the same language, on the same
// broker. Run it with `make bench ROWS=sdks`. The README describes the workload.
package main

import (
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const recordBytes = 256

func main() {
	log.SetFlags(0)
	var b bench
	flag.StringVar(&b.broker, "broker", "bin/pulsemq", "path of the broker binary")
	flag.StringVar(&b.dir, "dir", ".", "directory for the broker's data")
	flag.IntVar(&b.runs, "runs", 5, "runs per client")
	flag.Float64Var(&b.scale, "scale", 1, "multiplier for the number of records")
	flag.BoolVar(&b.build, "build", true, "build the programs; false reuses the previous build")
	out := flag.String("out", "bench/results", "directory for sdks.md")
	flag.Parse()
	chosen := slices.DeleteFunc(languages, func(l language) bool {
		return flag.NArg() > 0 && !slices.Contains(flag.Args(), l.name)
	})
	if b.runs < 1 || b.scale <= 0 || len(chosen) < flag.NArg() {
		log.Fatal("-runs and -scale must be positive; the languages are python, node, rust, java, dotnet")
	}

	page := fmt.Sprintf("Thousands of records of %d B per second: median (lowest to highest) of "+
		"%d runs.\n\n| language | client | produce | consume |\n|---|---|---|---|\n",
		recordBytes, b.runs)
	var failed []string
	for _, l := range chosen {
		rows, err := b.measure(l)
		if err != nil {
			log.Printf("%s: %v", l.name, err)
			failed = append(failed, l.name)
		}
		page += rows
	}
	fmt.Print(page)
	if err := os.MkdirAll(*out, 0o755); err != nil {
		log.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(*out, "sdks.md"), []byte(page), 0o644); err != nil {
		log.Fatal(err)
	}
	if failed != nil {
		log.Fatal("not measured: ", strings.Join(failed, ", "))
	}
}
