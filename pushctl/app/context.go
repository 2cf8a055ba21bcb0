package app

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/pushfleet/pushfleet/internal/durable"
	"github.com/pushfleet/pushfleet/internal/keeperapi"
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
// a number is appended. The rest of the file stays as it is.
func (e *Env) SaveContext(name string, keepers []string, roots, token string) (*SavedContext, error) {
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
		if _, taken := c.Contexts[saved.Name]; !taken {
			if err = os.Mkdir(saved.Dir, 0o700); !errors.Is(err, fs.ErrExist) {
				break
			}
		}
		saved.Name = name + "-" + strconv.Itoa(n)
	}
	caFile, tokenFile := filepath.Join(saved.Dir, "ca.pem"), filepath.Join(saved.Dir, "token")
	if err == nil {
		err = errors.Join(durable.WriteFile(caFile, []byte(roots), 0o644), durable.WriteFile(tokenFile, []byte(token+"\n"), 0o600))
	}
	if err != nil {
		return nil, err
	}
	old, err := os.ReadFile(c.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	text := fmt.Sprintf("%s\n%s%s\nkeeper_ca = %q\ntoken_file = %q\n", old, contextHead(saved.Name), TOMLList(keepers), caFile, tokenFile)
	if saved.Current = saved.Current && !regexp.MustCompile(`(?m)^\s*current\s*=`).Match(old); saved.Current {
		format := regexp.MustCompile(`^format\s*=.*\n`).FindString(text)
		text = fmt.Sprintf("%scurrent = %q\n%s", format, saved.Name, text[len(format):])
	}
	return saved, durable.WriteFile(c.path, []byte(text), 0o600)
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

// UpdateContext writes the fleet's CA and keepers into the context in use, and returns its name. It
// returns "" and changes nothing unless SaveContext has made that context and f talks to its keepers.
func (f *Fleet) UpdateContext(t *keeperapi.Trust) (string, error) {
	c, err := f.config()
	if err != nil {
		return "", err
	}
	name := f.find.context
	if name == "" {
		name = c.Current
	}
	set := c.Contexts[name]
	old := contextHead(name) + TOMLList(f.Addresses()) + "\n"
	text, err := os.ReadFile(c.path)
	if err != nil || t.Roots == "" || set.KeeperCA != filepath.Join(filepath.Dir(c.path), name, "ca.pem") || !strings.Contains(string(text), old) {
		return "", nil
	}
	if err := durable.WriteFile(set.KeeperCA, []byte(t.Roots), 0o644); err != nil {
		return "", err
	}
	return name, durable.WriteFile(c.path, []byte(strings.Replace(string(text), old, contextHead(name)+TOMLList(t.Keepers)+"\n", 1)), 0o600)
}
