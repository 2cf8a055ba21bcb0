package access

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
)

// followEvery is how often a file of tokens is looked at: what is taken out of it
// ends at the second or third look, within a second.
const followEvery = 250 * time.Millisecond

// Hash tells which tokens the book has, see keeperapi.TokensHash.
func (b *Book) Hash() string {
	b.replacing.Lock()
	defer b.replacing.Unlock()
	return b.hash
}

// Take makes these the tokens that hold, now and after a restart. What the disk
// does not take holds all the same: it may be that one was revoked.
func (b *Book) Take(tokens []keeperapi.Token) {
	b.replacing.Lock()
	defer b.replacing.Unlock()
	b.replace(tokens)
	if err := durable.WriteFile(b.file, keeperapi.FormatTokens(tokens), 0o640); err != nil {
		b.log.Error("cannot save the tokens; after a restart, the previous tokens apply until a keeper responds: check the free disk space and the directory's owner", "err", err)
	}
}

// Follow reads the file again whenever it changes, until stop is closed.
func (b *Book) Follow(stop <-chan struct{}) {
	tick := time.NewTicker(followEvery)
	defer tick.Stop()
	for {
		select {
		case <-stop:
			return
		case <-tick.C:
			b.look()
		}
	}
}

// look reads the file if it has changed since it was last read and was the same at
// the look before: somebody may be writing it, and half a file would end the
// tokens of the other half.
func (b *Book) look() {
	b.replacing.Lock()
	defer b.replacing.Unlock()
	now := stampOf(b.file)
	if now == b.seen && now != b.stamp {
		b.read(now)
	}
	b.seen = now
}

// read takes the file's tokens. While it cannot be read, those that were last read
// hold.
func (b *Book) read(stamp string) {
	b.stamp = stamp
	text, err := textfile.Read(b.file)
	var tokens []keeperapi.Token
	if err == nil {
		tokens, err = keeperapi.ParseTokens(text)
	}
	if err != nil {
		b.log.Error("cannot read the tokens; keeping the previous tokens", "file", b.file, "err", err)
		return
	}
	b.replace(tokens)
	b.log.Info("tokens loaded", "file", b.file, "tokens", len(tokens))
}

// stampOf tells one content of a file from another, "" if there is none.
func stampOf(path string) string {
	i, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	if err != nil {
		return err.Error()
	}
	st, _ := i.Sys().(*syscall.Stat_t)
	return fmt.Sprint(i.Size(), i.ModTime().UnixNano(), st.Ino)
}
