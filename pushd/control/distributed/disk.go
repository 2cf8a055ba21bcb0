package distributed

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/system/durable"
)

var idForm = regexp.MustCompile(`^` + keeperapi.DocumentPrefix + `[a-z0-9]{1,60}$`)

// offersMax limits the documents in memory. One update refers to far fewer.
const offersMax = 256

// Disk stores the documents of agent.Documents, with a file for each document, which only the node's user can read.
type Disk struct {
	dir string

	mu      sync.Mutex
	offered map[string][]byte
}

// header is the first line of a file: the format and a checksum.
func header(content []byte) []byte { return fmt.Appendf(nil, "1 %x\n", sha256.Sum256(content)) }

// Offer implements agent.Documents.
func (d *Disk) Offer(doc keeperapi.Document) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.offered == nil || len(d.offered) == offersMax {
		d.offered = map[string][]byte{}
	}
	if idForm.MatchString(doc.ID) {
		d.offered[doc.ID] = doc.Content
	}
}

// Withdraw implements agent.Documents.
func (d *Disk) Withdraw() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.offered = nil
}

func (d *Disk) offer(id string) ([]byte, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	content, ok := d.offered[id]
	return content, ok
}

// Save implements agent.Documents.
func (d *Disk) Save(ids []string) error {
	for _, id := range ids {
		content, ok := d.offer(id)
		if !ok || d.Has(id) {
			continue
		}
		if err := os.MkdirAll(d.dir, 0o700); err != nil {
			return err
		}
		if err := durable.WriteFile(filepath.Join(d.dir, id), append(header(content), content...), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// Prune implements agent.Documents. A file that cannot be deleted is tried again by the next call.
func (d *Disk) Prune(ids []string) {
	files, _ := os.ReadDir(d.dir)
	for _, f := range files {
		if !slices.Contains(ids, f.Name()) {
			_ = os.Remove(filepath.Join(d.dir, f.Name()))
		}
	}
}

// Has implements agent.Documents.
func (d *Disk) Has(id string) bool {
	_, err := d.readFile(id)
	return err == nil
}

func (d *Disk) read(id string) ([]byte, error) {
	if content, ok := d.offer(id); ok {
		return content, nil
	}
	return d.readFile(id)
}

func (d *Disk) readFile(id string) ([]byte, error) {
	if !idForm.MatchString(id) {
		return nil, errors.New("the value is not the ID of a document: use pushctl config set")
	}
	text, err := os.ReadFile(filepath.Join(d.dir, id))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("this node has not received the document %s: check its session with the keepers, and the keepers' version", id)
	}
	if err != nil {
		return nil, err
	}
	_, content, _ := bytes.Cut(text, []byte("\n"))
	if !bytes.HasPrefix(text, header(content)) {
		return nil, fmt.Errorf("the file of the document %s is damaged or has a newer format: the keepers will send it again when they are reachable", id)
	}
	return content, nil
}
