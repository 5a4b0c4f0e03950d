package audit

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/pulsemq/pulsemq/core"
)

const fileName = "audit-%08d.jsonl"

// files manages the log's numbered files. They are never renamed, so log shippers lose no lines.
type files struct {
	audit core.AuditConfig
	file  *os.File // nil before the first line, and after a failure
	bytes int64
}

func (f *files) append(line []byte) error {
	if f.file == nil {
		if err := f.open(); err != nil {
			return errors.Join(err, f.close())
		}
	}
	n, err := f.file.Write(line)
	if f.bytes += int64(n); err != nil || f.bytes >= int64(f.audit.FileSize) {
		return errors.Join(err, f.close())
	}
	return nil
}

// open appends to the newest file unless it is full, so that restarts don't rotate out history.
func (f *files) open() error {
	if err := os.MkdirAll(f.audit.Dir, 0o700); err != nil {
		return err
	}
	numbers, err := f.numbers()
	if err != nil {
		return err
	}
	newest := 1
	if len(numbers) > 0 {
		newest = numbers[len(numbers)-1]
	}
	f.bytes = 0
	if info, err := os.Stat(f.path(newest)); err == nil {
		if f.bytes = info.Size(); f.bytes >= int64(f.audit.FileSize) {
			newest, f.bytes = newest+1, 0
		}
	}
	for _, number := range numbers {
		if number <= newest-f.audit.Files {
			_ = os.Remove(f.path(number)) // retried at the next rotation
		}
	}
	f.file, err = os.OpenFile(f.path(newest), os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o600)
	if err != nil || f.bytes == 0 {
		return err
	}
	// A partial line left by a crash or a full disk must not corrupt the next line.
	var last [1]byte
	if _, err = f.file.ReadAt(last[:], f.bytes-1); err == nil && last[0] != '\n' {
		_, err = f.file.WriteString("\n")
	}
	return err
}

// numbers returns the file numbers in ascending order.
func (f *files) numbers() (numbers []int, err error) {
	entries, err := os.ReadDir(f.audit.Dir)
	for _, entry := range entries {
		var number int
		if _, err := fmt.Sscanf(entry.Name(), fileName, &number); err == nil {
			numbers = append(numbers, number)
		}
	}
	return numbers, err
}

func (f *files) path(number int) string {
	return filepath.Join(f.audit.Dir, fmt.Sprintf(fileName, number))
}

func (f *files) sync() error {
	if f.file == nil {
		return nil
	}
	return f.file.Sync()
}

func (f *files) close() error {
	if f.file == nil {
		return nil
	}
	err := errors.Join(f.file.Sync(), f.file.Close())
	f.file = nil
	return err
}
