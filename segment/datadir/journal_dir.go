package datadir

import (
	"errors"
	"fmt"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// This file handles storage.journal-dir (ADR 4). meta/layout records where the journal is, and the
// setting says where it should be. If they differ, the journal moves as it does for a new number of
// shards.

// JournalFS returns the directory that holds the journal files. By default, that is the data
// directory.
func (d *Dir) JournalFS() core.FS { return d.journalFS }

// JournalDir returns the path of the journal directory, or "" if the journal is in the data
// directory.
func (d *Dir) JournalDir() string { return d.journalDir.Path }

// findJournal opens the journal directory that meta/layout names, and verifies that it holds this
// data directory's current journal. It changes nothing.
func (d *Dir) findJournal(o *Options) error {
	recorded := d.journalDir.Path
	if recorded == "" {
		return nil
	}
	// The operator may have moved or copied the directory, or mounted its drive elsewhere.
	var atSetting error
	if o.JournalDir != "" && o.JournalDir != recorded && d.journalDir.Token != 0 {
		files, id, err := d.checkJournalDir(o, o.JournalDir)
		if atSetting = err; err == nil {
			// After a crash, the token doesn't show which of two copies has the last writes.
			if _, _, err := d.checkJournalDir(o, recorded); err == nil && !id.Stopped {
				return fmt.Errorf("%q and %q both hold this data directory's journal, and one may be out of date because the broker did not shut down cleanly; rename or remove the one that you don't want to use",
					recorded, o.JournalDir)
			}
			d.journalFS, d.journalDir.Path = files, o.JournalDir
			return nil
		}
	}
	files, _, err := d.checkJournalDir(o, recorded)
	if err == nil {
		d.journalFS = files
		return nil
	}
	advice := "mount its drive, or set storage.journal-dir to the journal's current location"
	if errors.Is(err, format.ErrJournalStale) {
		advice = "one of the two directories is an old copy: replace it with the current version, or restore both from the same backup"
	}
	if atSetting != nil {
		err = fmt.Errorf("%w; storage.journal-dir %q doesn't have it either: %w", err, o.JournalDir, atSetting)
	}
	return fmt.Errorf("the journal contains acknowledged messages, but its directory %q is unusable: %w; %s (nothing was changed)",
		recorded, err, advice)
}

func (d *Dir) checkJournalDir(o *Options, path string) (core.FS, format.JournalID, error) {
	files, err := o.OpenJournalDir(path)
	if err != nil {
		return nil, format.JournalID{}, err
	}
	id, err := d.journalDir.Check(files, d.DirectoryID)
	return files, id, err
}

// claimJournalDir prepares the configured location for a new journal, and makes it d's journal
// directory. It rejects a directory with a journal that was ever used.
func (d *Dir) claimJournalDir(o *Options) error {
	d.journalFS, d.journalDir = d.fs, format.JournalDir{Path: o.JournalDir}
	if o.JournalDir == "" {
		return nil
	}
	files, err := o.OpenJournalDir(o.JournalDir)
	if err != nil {
		return fmt.Errorf("cannot use storage.journal-dir %q: %w", o.JournalDir, err)
	}
	id, err := format.ReadJournalID(files, d.DirectoryID)
	switch {
	case errors.Is(err, format.ErrJournalAbsent):
		err = checkNoBrokerFiles(files)
	case err == nil && id.Token != 0: // with token 0, it was left by an interrupted attempt
		err = format.ErrJournalStale
	}
	if err != nil {
		return fmt.Errorf("cannot use storage.journal-dir %q: %w; check that storage.data-dir is correct and mounted, then choose an empty directory, or empty this one if its contents are no longer needed",
			o.JournalDir, err)
	}
	d.journalFS = files
	if err := removeLayouts(files, 0); err != nil {
		return err
	}
	return d.saveJournalID(0, false)
}

// checkNoBrokerFiles allows unrelated entries, such as lost+found.
func checkNoBrokerFiles(files core.FS) error {
	entries, err := files.List(".")
	for _, e := range entries {
		if e.Name == format.MetaDir || strings.HasPrefix(e.Name, layoutPrefix) {
			return fmt.Errorf("it already contains %q", e.Name)
		}
	}
	return err
}

// checkJournalMove returns an error if the feature level does not allow the configured location.
// A journal that is already outside the data directory may always move.
func (d *Dir) checkJournalMove(o *Options, level core.Level) error {
	if d.journalDir.Path != "" || o.JournalDir == "" || level >= core.LevelSafeguards {
		return nil
	}
	return fmt.Errorf("storage.journal-dir needs feature level %d, but the data directory is at level %d; start once without the setting, and then set it (nothing was changed)",
		core.LevelSafeguards, level)
}

// checkJournalSpace returns an error if d's journal files, which don't exist yet, would not fit.
func (d *Dir) checkJournalSpace(o *Options) error {
	needed := int64(0)
	for _, list := range d.journals {
		for _, f := range list {
			needed += f.Bytes
		}
	}
	space, err := d.freeSpace(o)
	if err == nil && space.spare < needed {
		err = fmt.Errorf("the journal needs %d bytes there, but only %d are free; free up space or lower storage.journal-size",
			needed, space.spare)
	}
	return err
}

// releaseJournalDir removes the journal from d's journal directory, after it has moved elsewhere.
// Failures are only logged, because the files are no longer needed.
func (d *Dir) releaseJournalDir() {
	if d.journalDir.Path == "" {
		return
	}
	id, err := format.ReadJournalID(d.journalFS, d.DirectoryID)
	if err == nil && id.DataDir != d.path {
		// This data directory may be a copy, whose original still needs the journal.
		err = fmt.Errorf("it was last used by the data directory %q", id.DataDir)
	}
	if err == nil {
		err = removeLayouts(d.journalFS, 0)
	}
	if err == nil {
		err = errors.Join(format.RemoveIfExists(d.journalFS, format.JournalIDPath+format.CopySuffix),
			d.journalFS.Remove(format.JournalIDPath), d.journalFS.SyncDir("."))
	}
	if err != nil {
		d.log.Warn("the previous journal directory was not emptied; this broker no longer needs it",
			"journal_dir", d.journalDir.Path, "reason", err)
	}
}

// RenewJournalToken gives the data directory and the journal directory a new shared token, so that
// earlier copies of either one are rejected. It blocks. The stopped argument records a clean
// shutdown. A full disk must not keep the broker from starting, so the old token stays in that case.
func (d *Dir) RenewJournalToken(stopped bool) error {
	if d.journalDir.Path == "" {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	err := d.replaceJournalToken(stopped)
	if errors.Is(err, core.ErrDiskFull) && d.journalDir.Token != 0 {
		d.log.Warn("cannot update the journal directory's token; will retry", "error", err)
		return nil
	}
	if err != nil {
		return fmt.Errorf("cannot update the journal directory %q: %w", d.journalDir.Path, err)
	}
	return nil
}

// replaceJournalToken takes three steps, so that the directories match wherever a crash interrupts
// it: the data directory accepts both tokens, the journal gets the new one, and the old one expires.
func (d *Dir) replaceJournalToken(stopped bool) error {
	// An interrupted attempt may have left a token that is not durable yet.
	if err := d.journalFS.SyncDir("."); err != nil {
		return err
	}
	id, err := d.journalDir.Check(d.journalFS, d.DirectoryID)
	if err != nil {
		return err
	}
	next := d.Salt() | 1 // never 0
	d.journalDir.Token, d.journalDir.NextToken = id.Token, next
	if err := d.saveLayout(); err != nil {
		return err
	}
	if err := d.saveJournalID(next, stopped); err != nil {
		return err
	}
	d.journalDir.Token, d.journalDir.NextToken = next, 0
	return d.saveLayout()
}

func (d *Dir) saveJournalID(token uint64, stopped bool) error {
	id := format.JournalID{DirectoryID: d.DirectoryID, Token: token, Stopped: stopped, DataDir: d.path}
	if err := putFile(d.journalFS, format.JournalIDPath+format.CopySuffix, id.File()); err != nil {
		return err
	}
	return putFile(d.journalFS, format.JournalIDPath, id.File())
}
