package app

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/pki"
	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
)

// SavedContext describes a context that pushctl has written.
type SavedContext struct {
	Name    string `json:"name"`
	Dir     string `json:"dir"` // has ca.pem and token
	Current bool   `json:"current"`
}

// PrepareContext returns why no context could be saved, before a join token is spent on it.
func (e *Env) PrepareContext() error {
	c, err := e.config()
	if err != nil {
		return err
	}
	if !filepath.IsAbs(c.path) {
		return errors.New("cannot find a directory to save the context in: set HOME or XDG_CONFIG_HOME")
	}
	if err := os.MkdirAll(filepath.Dir(c.path), 0o700); err != nil {
		return err
	}
	return Writable(c.path)
}

// SaveContext adds a context, and makes it the current one if there is none. If the name is taken,
// a number is appended. A context that already has the token is kept. The rest of the file stays as it is.
func (e *Env) SaveContext(name string, keepers []string, roots, retired, token string) (*SavedContext, error) {
	c, err := e.config()
	if err != nil {
		return nil, err
	}
	if !regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_-]*$`).MatchString(name) {
		name = "fleet"
	}
	saved := &SavedContext{Name: name, Current: c.Current == ""}
	for n := 2; ; n++ {
		saved.Dir = filepath.Join(filepath.Dir(c.path), saved.Name)
		_, taken := c.Contexts[saved.Name]
		has, _ := os.ReadFile(filepath.Join(saved.Dir, "token"))
		same := string(has) == token+"\n"
		if taken && same {
			saved.Current = c.Current == saved.Name
			return saved, nil
		}
		if !taken && (same || isUnusedContextDir(saved.Dir)) {
			break
		}
		saved.Name = name + "-" + strconv.Itoa(n)
	}
	caFile, tokenFile := filepath.Join(saved.Dir, "ca.pem"), filepath.Join(saved.Dir, "token")
	err = os.MkdirAll(saved.Dir, 0o700)
	if err == nil {
		err = durable.WriteFile(tokenFile, []byte(token+"\n"), 0o600)
	}
	if err == nil {
		err = durable.WriteFile(caFile, []byte(roots), 0o644)
	}
	if err == nil {
		err = saveRetiredCAs(caFile, retired)
	}
	if err != nil {
		return nil, err
	}
	old, err := textfile.Read(c.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	text := fmt.Sprintf("%s\n%s%s\nkeeper_ca = %q\ntoken_file = %q\n", old, contextHead(saved.Name), TOMLList(keepers), caFile, tokenFile)
	if saved.Current = saved.Current && !currentLine.Match(old); saved.Current {
		format := regexp.MustCompile(`^format\s*=.*\n`).FindString(text)
		text = fmt.Sprintf("%scurrent = %q\n%s", format, saved.Name, text[len(format):])
	}
	return saved, WriteFile(c.path, Private, Content([]byte(text)))
}

// SupersedeContext makes saved the current context if the current one is of the same fleet before a restore: it
// shares a current or retired CA with saved, and can no longer reach or verify any of its keepers.
func (e *Env) SupersedeContext(ctx context.Context, saved *SavedContext) error {
	c, err := e.config()
	if err != nil || saved.Current {
		return err
	}
	old := c.Contexts[c.Current]
	if len(old.Keepers) == 0 || !pki.ShareKey(readCAs(old.KeeperCA), readCAs(filepath.Join(saved.Dir, "ca.pem"))) || reachesKeeper(ctx, old) {
		return nil
	}
	text, err := textfile.Read(c.path)
	if err != nil {
		return err
	}
	saved.Current = currentLine.Match(text)
	return WriteFile(c.path, Private, Content(currentLine.ReplaceAllLiteral(text, fmt.Appendf(nil, "current = %q", saved.Name))))
}

// retiredSuffix names the file with a context's retired CAs. They identify the fleet after a restore, and are never trusted.
const retiredSuffix = ".retired"

func saveRetiredCAs(caFile, retired string) error { return replaceFile(caFile+retiredSuffix, retired) }

// readCAs returns a context's current and retired CAs. A context need not have any.
func readCAs(file string) []*x509.Certificate {
	text, _ := os.ReadFile(file)
	retired, _ := os.ReadFile(file + retiredSuffix)
	certs, _ := pki.Parse(string(text) + string(retired))
	return certs
}

// reachesKeeper reports whether one of a context's keepers accepts connections, and is not from another CA.
func reachesKeeper(ctx context.Context, set nodeSet) bool {
	secure, _ := trust(set.KeeperCA, false) // the caller has read the file
	return slices.ContainsFunc(set.Keepers, func(address string) bool {
		if _, err := findKeeper(ctx, []string{address}); err != nil {
			return false
		}
		client := keeperapi.NewClient([]string{address}, keeperapi.ClientOptions{TLS: secure})
		defer client.Close()
		_, err := client.Status(ctx)
		_, foreign := errors.AsType[x509.UnknownAuthorityError](err)
		return !foreign
	})
}

var currentLine = regexp.MustCompile(`(?m)^[ \t]*current\s*=.*`)

// isUnusedContextDir reports whether a directory has at most the temporary file of an interrupted SaveContext.
func isUnusedContextDir(dir string) bool {
	entries, _ := os.ReadDir(dir)
	return len(entries) == 0 || len(entries) == 1 && entries[0].Name() == "token.new"
}

// TokenFor returns the API token that this user registers for the secret of a join token. The result is the same in
// each call, so an interrupted join can be repeated. It also depends on a random key that stays on this machine.
func (e *Env) TokenFor(secret string) (string, error) {
	path := filepath.Join(filepath.Dir(configPath(e.Getenv)), "join.key")
	key, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(key) == 0 {
		key = []byte(rand.Text())
		err = durable.WriteFile(path, key, 0o600)
	}
	return keeperapi.HashToken(string(key) + secret), err
}

func contextHead(name string) string { return "[contexts." + name + "]\nkeepers = " }

// TOMLList formats texts as a TOML array.
func TOMLList(texts []string) string {
	quoted := make([]string, len(texts))
	for i, t := range texts {
		quoted[i] = strconv.Quote(t)
	}
	return "[" + strings.Join(quoted, ", ") + "]"
}
