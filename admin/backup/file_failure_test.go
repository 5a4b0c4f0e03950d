package backup

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

var errInjected = errors.New("injected I/O error")

// failingFiles makes one operation fail. It syncs nothing, which keeps the tests fast.
type failingFiles struct {
	localFiles
	left    int  // operations before the failure
	crash   bool // all later operations fail too
	written int  // bytes
}

func (f *failingFiles) failed() bool { return f.left < 0 }

func (f *failingFiles) do(operation func() error) error {
	if f.left--; f.left == -1 || f.crash && f.failed() {
		return errInjected
	}
	return operation()
}

func (f *failingFiles) OpenFile(name string, flag int) (opened file, err error) {
	err = f.do(func() error {
		opened, err = f.localFiles.OpenFile(name, flag)
		return err
	})
	return failingFile{opened, f}, err
}

func (f *failingFiles) ReadDir(name string) (entries []fs.DirEntry, err error) {
	if err := f.do(nothing); err != nil {
		return nil, err
	}
	return f.localFiles.ReadDir(name)
}

func (f *failingFiles) Lock(dir string) (io.Closer, error) {
	if err := f.do(nothing); err != nil {
		return nil, err
	}
	return f.localFiles.Lock(dir)
}

func (f *failingFiles) MkdirAll(name string) error {
	return f.do(func() error { return f.localFiles.MkdirAll(name) })
}

func (f *failingFiles) Rename(from, to string) error {
	return f.do(func() error { return f.localFiles.Rename(from, to) })
}

func (f *failingFiles) RemoveAll(name string) error {
	return f.do(func() error { return f.localFiles.RemoveAll(name) })
}

func (f *failingFiles) SyncDir(string) error { return f.do(nothing) }

func nothing() error { return nil }

type failingFile struct {
	file
	files *failingFiles
}

func (f failingFile) Read(p []byte) (int, error) {
	if err := f.files.do(nothing); err != nil {
		return 0, err
	}
	return f.file.Read(p)
}

// WriteAt stores half of the bytes if it fails.
func (f failingFile) WriteAt(p []byte, at int64) (int, error) {
	crashed := f.files.crash && f.files.failed()
	err := f.files.do(nothing)
	if crashed {
		return 0, err
	} else if err != nil {
		p = p[:len(p)/2]
	}
	f.files.written += len(p)
	n, writeErr := f.file.WriteAt(p, at)
	return n, errors.Join(err, writeErr)
}

func (f failingFile) Truncate(size int64) error {
	return f.files.do(func() error { return f.file.Truncate(size) })
}

func (f failingFile) Sync() error  { return f.files.do(nothing) }
func (f failingFile) Close() error { return errors.Join(f.file.Close(), f.files.do(nothing)) }

// restorable describes what a restore would store, or returns the error of its dry run.
func (b *broker) restorable(dir string) (string, error) {
	j := b.job(dir)
	if _, err := j.Verify(b.ctx); err != nil {
		return "", err
	}
	m, err := j.selected()
	must(b.t, err)
	var text strings.Builder
	for _, t := range m.Topics {
		fmt.Fprintln(&text, t.Name, t.Settings, t.Archived.Jobs)
		for number := range uint32(len(t.Partitions)) {
			p, err := j.restoredPartition(t, number)
			must(b.t, err)
			must(b.t, p.copyRange(b.ctx, 0, p.Next, func([]proto.Batch) error { return nil }))
			fmt.Fprintln(&text, p.logStart(), p.Next, p.present, p.Records)
		}
		for _, g := range t.Groups {
			fmt.Fprintln(&text, g.Name, g.Committed, len(g.Jobs))
		}
		must(b.t, j.eachScheduled(t, func(m *pulsemq.Message) error {
			_, err := fmt.Fprintln(&text, m.DeliverAt, m.Key)
			return err
		}))
	}
	return text.String(), nil
}

func (b *broker) wantRestorable(dir, want, when string) {
	b.t.Helper()
	if got, err := b.restorable(dir); got != want || err != nil {
		b.t.Fatalf("%s: the backup has\n%s\nand the error %v, want\n%s", when, got, err, want)
	}
}

// The first run starts with an empty directory, and the second one with the first one's backup.
func TestABackupSurvivesAFailureOfEachFileOperation(t *testing.T) {
	t.Parallel()
	s, d, earlier := startBroker(t), startBroker(t), t.TempDir()
	random := rand.New(rand.NewPCG(2, 0))
	s.createGenerated()
	copyOfEarlier := func() string {
		dir := t.TempDir()
		must(t, os.CopyFS(dir, os.DirFS(earlier)))
		return dir
	}
	backUp := func(dir string, files *failingFiles) error {
		j := s.job(dir)
		j.fileSystem = files
		_, err := j.Backup(s.ctx)
		return err
	}
	for run, before := 0, ""; run < 2; run++ {
		s.generate(random, run == 0)
		complete := copyOfEarlier()
		s.backUp(complete)
		d.wantRestored(complete, s.contents(generatedTopics...), generatedTopics...)
		want, err := s.restorable(complete)
		must(t, err)
		for operation, failed := 0, true; failed; operation++ {
			files := &failingFiles{left: operation, crash: random.IntN(2) == 0}
			dir, when := copyOfEarlier(), fmt.Sprintf("run %d, operation %d, crash %v", run, operation, files.crash)
			err := backUp(dir, files)
			if failed = files.failed(); err != nil && !errors.Is(err, errInjected) {
				t.Fatalf("%s: got %v, want the injected error", when, err)
			}
			if err != nil {
				// A first run's dry run fails, so it has the empty description too.
				if got, _ := s.restorable(dir); got != before && got != want {
					t.Fatalf("%s: the failed backup has\n%s\nwant the earlier backup or the complete one", when, got)
				}
				must(t, backUp(dir, &failingFiles{left: 1 << 30}))
			}
			s.wantRestorable(dir, want, when)
		}
		earlier, before = complete, want
	}
	for operation, failed := 0, true; failed; operation++ {
		files, j := &failingFiles{left: operation}, s.job(earlier)
		j.fileSystem = files
		_, err := j.Verify(s.ctx)
		if failed = files.failed(); err != nil && (!errors.Is(err, errInjected) || strings.Contains(err.Error(), "corrupt")) {
			t.Fatalf("operation %d of the dry run: got %v, want only the injected error", operation, err)
		}
	}
}

func TestABackupWritesLittleMoreThanItsSize(t *testing.T) {
	t.Parallel()
	s := startBroker(t)
	for i := range 100 {
		s.create(fmt.Sprint("topic", i))
		s.produce(fmt.Sprint("topic", i), "a=1")
	}
	files, j := &failingFiles{left: 1 << 30}, s.job(t.TempDir())
	j.fileSystem = files
	_, err := j.Backup(s.ctx)
	must(t, err)
	m, err := readManifest(localFiles{}, j.Dir)
	if must(t, err); files.written > 3*m.bytes {
		t.Errorf("the backup wrote %d bytes, want at most three times the manifest's %d", files.written, m.bytes)
	}
}

func TestAnIncompleteBackupRestoresOnlyNamedTopics(t *testing.T) {
	t.Parallel()
	s, d := startBroker(t), startBroker(t)
	s.create("events")
	s.produce("events", "a=1")
	s.create("users")
	described, err := s.DescribeTopic(s.ctx, "users")
	must(t, err)
	dir := t.TempDir()
	must(t, os.WriteFile(dir+"/"+described.ID.String(), nil, 0o600)) // in the place of the topic's directory
	if _, err := s.job(dir).Backup(s.ctx); err == nil {
		t.Fatal("want the backup to fail")
	}
	s.create("other")
	if _, err := s.job(dir, "other").Backup(s.ctx); err == nil {
		t.Fatal("want a run for another topic to leave the backup incomplete")
	}
	if _, err := d.job(dir).Restore(d.ctx); err == nil || !strings.Contains(err.Error(), "salvage: events") {
		t.Fatalf("got %v, want an error that names the topic to salvage", err)
	}
	_, err = d.job(dir, "events").Restore(d.ctx)
	must(t, err)
	d.wantMessages("events", "a=1")
}
