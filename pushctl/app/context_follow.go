package app

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
)

// followMax limits how long a command waits to update its context.
const followMax = time.Second

// savedContext returns the context in use, if SaveContext has made it.
func (o *Options) savedContext() (c *config, name string, ok bool) {
	c, err := o.config()
	if err != nil || o.find == nil {
		return nil, "", false
	}
	name = cmp.Or(o.find.context, c.Current)
	return c, name, c.Contexts[name].KeeperCA == filepath.Join(filepath.Dir(c.path), name, "ca.pem")
}

// setKeepers replaces the keepers of a context. It reports false if that part of the file has another form.
func (c *config) setKeepers(name string, keepers []string) (bool, error) {
	old := contextHead(name) + TOMLList(c.Contexts[name].Keepers) + "\n"
	text, err := textfile.Read(c.path)
	if err != nil || !strings.Contains(string(text), old) {
		return false, err
	}
	return true, replaceFile(c.path, strings.Replace(string(text), old, contextHead(name)+TOMLList(keepers)+"\n", 1))
}

func (c *config) setTrust(name string, t *keeperapi.Trust) (bool, error) {
	ok, err := c.setKeepers(name, t.Keepers)
	if !ok || err != nil {
		return false, err
	}
	caFile := c.Contexts[name].KeeperCA
	if err := replaceFile(caFile, t.Roots); err != nil {
		return true, err
	}
	return true, saveRetiredCAs(caFile, t.Retired)
}

// replaceFile writes a file unless it already has the text.
func replaceFile(path, text string) error {
	old, _ := os.ReadFile(path)
	if string(old) == text {
		return nil
	}
	return WriteFile(path, Shared, Content([]byte(text)))
}

// UpdateContext writes the fleet's CA and keepers into the context in use, and returns its name. It
// returns "" and changes nothing unless SaveContext has made that context and f talks to its keepers.
func (f *Fleet) UpdateContext(t *keeperapi.Trust) (string, error) {
	c, name, ok := f.savedContext()
	if !ok || t.Roots == "" || !slices.Equal(f.Addresses(), c.Contexts[name].Keepers) {
		return "", nil
	}
	ok, err := c.setTrust(name, t)
	if !ok {
		return "", err
	}
	return name, err
}

// followKeepers updates the context after a successful request, and returns its keepers if that worked. A context
// that has none of the keepers' own addresses stays as it is, because it may lead through a tunnel.
func (f *Fleet) followKeepers(ctx context.Context) []string {
	c, name, ok := f.savedContext()
	if !ok || f.Read.Stale || f.ca != c.Contexts[name].KeeperCA {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, followMax)
	defer cancel()
	t, err := f.Trust(ctx)
	if err != nil || !slices.ContainsFunc(t.Keepers, func(a string) bool { return slices.Contains(c.Contexts[name].Keepers, a) }) {
		return nil
	}
	ok, _ = c.setTrust(name, t) // pushctl trust update reports why the files cannot be written
	if !ok {
		return nil
	}
	return t.Keepers
}

// MoveKeeper replaces the address of a keeper in the user's saved contexts.
func (e *Env) MoveKeeper(from, to string) error {
	c, err := e.config()
	if err != nil {
		return err
	}
	for name, set := range c.Contexts {
		i := slices.Index(set.Keepers, from)
		if i < 0 {
			continue
		}
		keepers := slices.Delete(slices.Clone(set.Keepers), i, i+1)
		if !slices.Contains(keepers, to) {
			keepers = slices.Insert(keepers, i, to)
		}
		if _, err := c.setKeepers(name, keepers); err != nil {
			return err
		}
	}
	return nil
}
