package agent

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/system/durable"
)

// The last known good is a JSON object of the SHA-256 over the content's bytes
// and the content. Times are ms of the wall clock.

// fileVersion is the version of the content that this build writes; it reads it
// and those before.
const fileVersion = 1

type sealed struct {
	SHA256  string          `json:"sha256"`
	Content json.RawMessage `json:"content"`
}

type content struct {
	Version  int                 `json:"version"`
	Cluster  string              `json:"cluster,omitempty"`
	Node     string              `json:"node"`
	Revision uint64              `json:"revision"`
	Position uint64              `json:"position"`
	Ack      keeperapi.Ack       `json:"ack"`
	Saved    keeperapi.Time      `json:"saved_ms"`
	Knobs    map[string]fileKnob `json:"knobs"`
	Orphans  map[string]string   `json:"orphans,omitempty"`
}

type fileKnob struct {
	Want   fileChain  `json:"want"`
	Force  *fileChain `json:"force,omitempty"` // with a reason
	Reason string     `json:"reason,omitempty"`
	Why    string     `json:"why,omitempty"`
	// Young is when the value came into force, while it is on probation.
	Young keeperapi.Time `json:"young_ms,omitempty"`
}

type fileChain struct {
	Held     *keeperapi.Held  `json:"held,omitempty"`
	Revision uint64           `json:"revision"`
	Later    bool             `json:"later,omitempty"`
	Ends     []keeperapi.Time `json:"ends_ms,omitempty"`
	ElseEnds []keeperapi.Time `json:"else_ends_ms,omitempty"`
}

// encode writes a book as it is now.
func encode(b *book, node string, now time.Time) ([]byte, error) {
	w := wall{now, keeperapi.TimeOf(now)}
	c := content{Version: fileVersion, Node: node, Cluster: b.cluster, Revision: b.revision, Position: b.position, Ack: b.ack,
		Saved: w.ms, Knobs: map[string]fileKnob{}, Orphans: b.orphans}
	for name, it := range b.items {
		k := fileKnob{Want: w.chain(&it.want), Reason: it.reason, Why: it.why, Young: w.show(it.young)}
		if it.reason != "" {
			k.Force = new(w.chain(&it.force))
		}
		c.Knobs[name] = k
	}
	text, err := json.Marshal(c)
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256(text)
	out, err := json.Marshal(sealed{hex.EncodeToString(sum[:]), text})
	return append(out, '\n'), err
}

var errDamaged = errors.New("checksum mismatch: the file is corrupt")

// decode reads what encode wrote.
func decode(text []byte, node string, now time.Time) (b book, err error) {
	var s sealed
	if err := json.Unmarshal(text, &s); err != nil {
		return b, fmt.Errorf("the file is corrupt: %w", err)
	}
	if sum := sha256.Sum256(s.Content); hex.EncodeToString(sum[:]) != s.SHA256 {
		return b, errDamaged
	}
	var c content
	err = json.Unmarshal(s.Content, &c) // reads on after what it does not know
	if c.Version > fileVersion {
		return b, fmt.Errorf("the file has format version %d, but this build supports only up to %d: it was written by a newer release", c.Version, fileVersion)
	}
	if err != nil || c.Version < 1 {
		return b, fmt.Errorf("cannot parse the file: %w", cmp.Or(err, errDamaged))
	}
	if c.Node != node {
		return b, fmt.Errorf("the file belongs to node %q, but this node is %q", c.Node, node)
	}
	return c.book(now), nil
}

func (c *content) book(now time.Time) book {
	// A clock that stands before the moment of writing was set back: what was
	// left then is all that can be left.
	w := wall{now, max(keeperapi.TimeOf(now), c.Saved)}
	b := book{cluster: c.Cluster, revision: c.Revision, position: c.Position, ack: c.Ack, orphans: c.Orphans}.clone()
	for name, k := range c.Knobs {
		it := item{want: w.back(&k.Want), reason: k.Reason, why: k.Why}
		it.force = it.want
		if k.Reason != "" {
			it.force = chain{}
			if k.Force != nil {
				it.force = w.back(k.Force)
			}
		}
		if k.Young != 0 {
			it.young = w.read(k.Young)
		}
		b.items[name] = it
	}
	return b
}

// wall ties a moment to what the wall clock shows, or counts as showing.
type wall struct {
	now time.Time
	ms  keeperapi.Time
}

func (w wall) show(t time.Time) keeperapi.Time {
	if t.IsZero() {
		return 0
	}
	return w.ms + keeperapi.Time(t.Sub(w.now).Milliseconds())
}

func (w wall) read(t keeperapi.Time) time.Time { return clock{w.ms, w.now}.when(t) }

func (w wall) chain(c *chain) fileChain {
	f := fileChain{Held: c.held, Revision: c.revision, Later: c.later}
	for _, end := range c.ends {
		f.Ends = append(f.Ends, w.show(end))
	}
	for _, end := range c.elseEnds {
		f.ElseEnds = append(f.ElseEnds, w.show(end))
	}
	return f
}

func (w wall) back(f *fileChain) chain {
	c := chain{held: f.Held, revision: f.Revision, later: f.Later}
	for _, end := range f.Ends {
		c.ends = append(c.ends, w.read(end))
	}
	for _, end := range f.ElseEnds {
		c.elseEnds = append(c.elseEnds, w.read(end))
	}
	c.readGuard()
	return c
}

// The two generations. The newest may be on probation; the one before is always
// one that the process has survived.
const (
	fileNewest = "knobs.json"
	fileBefore = "knobs.json.1"
	fileMax    = 64 << 20 // bytes
)

func (a *Agent) file(name string) string { return filepath.Join(a.cfg.Dir, name) }

// read returns a file and when it was last written or touched; os.ErrNotExist
// if there is none.
func read(path string) ([]byte, time.Time, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, time.Time{}, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, time.Time{}, err
	}
	text, err := io.ReadAll(io.LimitReader(f, fileMax+1))
	if err == nil && len(text) > fileMax {
		err = fmt.Errorf("the file is larger than %d bytes", fileMax)
	}
	return text, info.ModTime(), err
}

// touch notes that the process is still alive, or with inOrder how it ended.
func (a *Agent) touch(at time.Time) {
	_ = os.Chtimes(a.file(fileNewest), time.Time{}, at) // all that can be done
}

// inOrder is the date of a file whose process ended in good order but could not
// write that its young values are proven: a date needs no room on a full disk.
func inOrder() time.Time { return time.Unix(1, 0) }

// save writes the book, and as the generation before what the process has
// survived of it: with nothing young that is the same, so that a damaged file
// costs nothing.
func (a *Agent) save(now time.Time) error {
	a.unsaved = false
	if a.cfg.Dir == "" {
		return nil
	}
	err := a.saveDocuments()
	if err == nil {
		err = a.write(fileNewest, &a.book, now)
	}
	if err == nil && (a.proved || !a.book.onProbation()) {
		proven := a.book.survived(a.proven)
		if !a.book.onProbation() {
			proven = a.book.clone()
		}
		if err = a.write(fileBefore, &proven, now); err == nil {
			a.proven, a.proved = proven, false
		}
	}
	if err == nil {
		a.saveAt = time.Time{}
		a.pruneDocuments()
		return nil
	}
	err = fmt.Errorf("cannot save the last known good knob values: %w: check the free disk space and the directory's owner", err)
	if a.saveAt.IsZero() { // once per trouble
		a.cfg.Log.Error("cannot save knob values; changes will be lost on restart", "err", err)
	}
	a.unsaved, a.saveAt = true, now.Add(retryEvery)
	return err
}

func (a *Agent) write(name string, b *book, now time.Time) error {
	text, err := encode(b, a.cfg.ID, now)
	if err != nil {
		return err
	}
	return durable.WriteFile(a.file(name), text, 0o640)
}
