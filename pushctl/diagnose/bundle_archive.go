package diagnose

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"io"
	"regexp"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/security/redact"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// archive writes a compressed tar file. Several goroutines may add files.
type archive struct {
	at time.Time

	mu      sync.Mutex
	gzip    *gzip.Writer
	tar     *tar.Writer
	missing []string // parts that could not be read, with the cause
	err     error    // of the first write that failed
}

func newArchive(w io.Writer, at time.Time) *archive {
	compressed := gzip.NewWriter(w)
	return &archive{at: at.Truncate(time.Second), gzip: compressed, tar: tar.NewWriter(compressed), missing: []string{}}
}

// add writes a file, or records it as missing if readErr is set.
func (a *archive) add(name string, content []byte, readErr error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if readErr != nil {
		a.missing = append(a.missing, name+": "+app.Cause(readErr))
		return
	}
	headErr := a.tar.WriteHeader(&tar.Header{Name: "pushfleet-bundle/" + name, Mode: 0o600, Size: int64(len(content)), ModTime: a.at})
	_, err := a.tar.Write(content)
	a.err = cmp.Or(a.err, headErr, err)
}

// json returns a function that adds the result of a request as a JSON file, with the secrets in URLs masked.
func (a *archive) json(name string) func(any, error) {
	return func(v any, readErr error) {
		text, err := json.MarshalIndent(v, "", "  ")
		a.add(name+".json", jsonString.ReplaceAllFunc(text, redactString), cmp.Or(readErr, err))
	}
}

var jsonString = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

func redactString(quoted []byte) []byte {
	var s string
	_ = json.Unmarshal(quoted, &s) // the encoder has written it
	masked, _ := json.Marshal(redact.Text(s))
	return masked
}

func (a *archive) close() error { return cmp.Or(a.err, a.tar.Close(), a.gzip.Close()) }
