package api

import (
	"bytes"
	"context"
	"crypto/rand"
	"net/http"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// documentIDLength is the number of random base32 digits in the ID of a document.
const documentIDLength = 10

func (s *Server) config(*http.Request) (any, error) {
	c := s.catalogue()
	var out []keeperapi.KnobInfo
	for _, item := range configitem.All() {
		info := c.info(item.Knob())
		info.Name = item.Knob() // also while no node declares it
		out = append(out, info)
	}
	return out, nil
}

func (s *Server) document(r *http.Request) (any, error) {
	d, err := s.findDocument(r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	return s.describe(&d, r.URL.Query().Get("against"))
}

func (s *Server) findDocument(id string) (keeperapi.Document, error) {
	d, ok := s.cfg.State.Document(id)
	if !ok {
		return d, refuse(keeperapi.CodeNotFound, "there is no document %q; the keepers keep the last %d versions of an item: see pushctl config history", clip(id, 64), keeperapi.DocumentVersions)
	}
	return d, nil
}

// describe checks a document's form, and compares it with another document unless against is "".
func (s *Server) describe(d *keeperapi.Document, against string) (*keeperapi.DocumentInfo, error) {
	lines, err := configitem.Describe(d.Item, d.Content)
	if err != nil {
		return nil, refuse(keeperapi.CodeSyntax, "%s", err)
	}
	info := &keeperapi.DocumentInfo{ID: d.ID, Item: d.Item, Bytes: len(d.Content), Lines: list(configitem.Texts(lines)), Against: against}
	if against == "" {
		return info, nil
	}
	old, err := s.findDocument(against)
	if err != nil {
		return nil, err
	}
	before, err := configitem.Describe(old.Item, old.Content)
	if err != nil || old.Item != d.Item {
		return nil, refuse(keeperapi.CodeMalformed, "%s is not a version of %s: see pushctl config history %s", against, d.Item, d.Item)
	}
	info.Removed, info.Added = configitem.Diff(before, lines)
	if d.Item == configitem.Certificates {
		info.DroppedNames = configitem.DroppedNames(old.Content, d.Content)
	}
	return info, nil
}

func (s *Server) putDocument(ctx context.Context, _ *http.Request, who identity, b *keeperapi.DocumentRequest) (any, error) {
	if b.Template {
		content, same, err := s.complete(b)
		switch {
		case err != nil:
			return nil, refuse(keeperapi.CodeSyntax, "%s", err)
		case same:
			return &keeperapi.DocumentInfo{ID: b.Against, Item: b.Item}, nil
		case content == nil:
			return &keeperapi.DocumentInfo{Item: b.Item}, nil
		}
		b.Content = content
	}
	if b.ID == "" { // a document from a backup must keep its bytes
		text, err := configitem.Check(b.Item, b.Content)
		if err != nil {
			return nil, refuse(keeperapi.CodeSyntax, "%s", err)
		}
		b.Content = text
	}
	info, err := s.describe(&b.Document, b.Against)
	if err != nil || b.DryRun {
		return info, err
	}
	if b.ID == "" {
		b.ID = s.documentID(&b.Document)
	}
	info.ID = b.ID
	// The command needs no idempotency key: a second upload finds the first by its content.
	r, err := s.cfg.Member.Propose(ctx, state.Command{Op: state.OpDocument, Who: who.Who, From: who.From, Body: b.Document})
	if err == nil && r.Error != nil {
		err = r.Error
	}
	return info, err
}

// documentID returns the ID of an equal document, or a new ID.
func (s *Server) documentID(d *keeperapi.Document) string {
	for _, have := range s.cfg.State.Documents() {
		if have.Item == d.Item && bytes.Equal(have.Content, d.Content) {
			return have.ID
		}
	}
	return keeperapi.DocumentPrefix + strings.ToLower(rand.Text()[:documentIDLength])
}

func (s *Server) exportDocuments(_ context.Context, _ *http.Request, who identity, b *keeperapi.ExportRequest) (any, error) {
	sealed, err := configitem.Seal(s.cfg.State.Documents(), b.Passphrase)
	if err != nil {
		return nil, refuse(keeperapi.CodeMalformed, "%s", err)
	}
	s.cfg.Log.Info("exported the encrypted configuration", "who", who.Who, "from", who.From)
	return sealed, nil
}

// mayChange refuses changes of configuration to all but admins: its keys decide who can log in as any user.
func mayChange(who identity, knobs ...string) error {
	if i := slices.IndexFunc(knobs, configitem.IsKnob); i >= 0 && !who.Role.Allows(keeperapi.RoleAdmin) {
		return refuse(keeperapi.CodeRole, "%s has role %s, but changing %s needs admin", who.Who, who.Role, knobs[i])
	}
	return nil
}

// requireAnswer refuses a document that no node has checked although some are concerned, as happens just
// after an election. Only nodes can judge a document. Clients repeat a request with this code.
func (s *Server) requireAnswer(c *change, p *keeperapi.Preflight) error {
	concerned := func(id string, labels map[string]string) bool {
		return slices.ContainsFunc(c.want, func(a keeperapi.Assign) bool {
			return keeperapi.IsDocument(a.Knob, a.Value) && a.Scope.Covers(id, labels) && !s.hidden(id, a)
		})
	}
	if p.Accepted == 0 && slices.ContainsFunc(s.cfg.State.Nodes(), func(n keeperapi.Node) bool { return concerned(n.ID, n.Labels) }) {
		return refuse(keeperapi.CodeBusy, "no node responded to the pre-flight check, so nothing was changed: see pushctl nodes, or skip the check with --now --all --why TEXT")
	}
	return nil
}

func knobsOf(changes []keeperapi.Assign) (names []string) {
	for _, a := range changes {
		names = append(names, a.Knob)
	}
	return names
}

// withoutConfig turns a rollback of all knobs into a rollback of named knobs if it would also replace configuration.
func (s *Server) withoutConfig(to uint64) (names []string, err error) {
	_, last, _ := s.cfg.State.Values()
	config := false
	for name, revision := range last {
		switch {
		case revision <= to:
		case configitem.IsKnob(name):
			config = true
		default:
			names = append(names, name)
		}
	}
	if !config {
		return nil, nil
	}
	if len(names) == 0 {
		return nil, refuse(keeperapi.CodeHistory, "no knob has changed since r%d, only configuration: use pushctl config rollback", to)
	}
	slices.Sort(names)
	return names, nil
}
